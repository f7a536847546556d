# Runs nixos-anywhere, whose own waits have no limit.
# shellcheck shell=bash disable=SC2034,SC2154 # the parts of install.sh share their variables

# The least limit for formatting, for copying and for installing. They take long, and they end by themselves if the connection is lost.
: "${HATRACK_STEP_SECONDS:=$((4 * 3600))}"

step_seconds() { echo $((timeout_seconds > HATRACK_STEP_SECONDS ? timeout_seconds : HATRACK_STEP_SECONDS)); }

# anywhere TARGET ARGUMENT...
anywhere() {
  local to=$1 options=(--ssh-port "${ssh_options[1]}" --post-kexec-ssh-port "$installer_port")
  shift
  [ -z "$identity" ] || options+=(-i "$identity")
  if [[ $to = *:* ]]; then
    options+=(--ssh-option "HostName=${network_name//%/%%}")
    if [[ $to = *@* ]]; then to=${to%@*}@$IPV6_NAME; else to=$(ssh_setting user)@$IPV6_NAME; fi
  fi
  local command=(nixos-anywhere "${options[@]}" "$@" "$to")
  if [ "$dry_run" = yes ]; then
    run "${command[@]}"
    return
  fi
  : >"$work/overdue"
  # It stays in the foreground, where it gets Ctrl-C and can ask for a password.
  (echo "$BASHPID" >"$work/anywhere.pid" && exec "${command[@]}") | tee >(limit_waits)
}

# Reads the output of nixos-anywhere. If a wait is too long, it writes its name to a file and ends the program.
limit_waits() {
  # It takes a moment to start.
  local waits_for=login deadline=$((SECONDS + timeout_seconds + 60)) line status
  while :; do
    if [ $SECONDS -gt $deadline ]; then
      if [ $waits_for = step ] || ! is_copying; then break; fi
      waits_for=step deadline=$((SECONDS + $(step_seconds)))
    fi
    status=0
    read -r -t $((deadline > SECONDS ? deadline - SECONDS + 1 : 1)) line || status=$?
    [ $status != 1 ] || return 0
    [[ $line != '### Rebooting'* ]] || mark_installed
    case $line in
    '### Uploading install SSH keys'* | '### Gathering machine facts'*) waits_for=login ;;
    '### Switching system into kexec'*) waits_for=download ;;
    *'machine will boot into nixos'*) waits_for=installer ;;
    '### Waiting for the machine to become unreachable'*) waits_for=reboot ;;
    '### '*' ###'*) waits_for=step ;;
    *) continue ;;
    esac
    if [ $waits_for = step ]; then deadline=$((SECONDS + $(step_seconds))); else deadline=$((SECONDS + timeout_seconds)); fi
  done
  echo "$waits_for" >"$work/overdue"
  end_tree "$(<"$work/anywhere.pid")"
  cat >/dev/null
}

# nixos-anywhere does not announce that it copies the script of disko.
is_copying() { pgrep --parent "$(<"$work/anywhere.pid")" --full '(^|/)nix copy ' >/dev/null; }

# end_tree PID: ends a process and its descendants, which share their process group with this script. It is stopped first, so that it
# starts no more of them.
end_tree() {
  local child
  kill -STOP "$1" 2>/dev/null || return 0
  for child in $(pgrep --parent "$1"); do end_tree "$child"; done
  kill -TERM "$1" 2>/dev/null || true
  kill -CONT "$1" 2>/dev/null || true
}

# Fails if nixos-anywhere was ended because of a wait.
explain_overdue() {
  local limit="within $timeout_seconds seconds"
  case $(<"$work/overdue") in
  login)
    fail "nixos-anywhere could not log in to $target $limit" \
      "the machine is off, has another address now, or cannot store an ssh key: see the errors above; $outcome"
    ;;
  download)
    fail "the installer was not loaded on $target $limit" \
      "the machine has no Internet or a slow line: bring the installer with --kexec FILE, or raise --timeout. Nothing was erased, but the machine may still restart into the installer if the download goes on there"
    ;;
  installer)
    fail "the installer did not answer at $installed, port $installer_port, $limit" \
      "it may have got another address by DHCP: look at the router or the screen, and install to that address. Or it has another port (--port-after), its network card needs a cold start, or the restart hangs: then start the machine from a NixOS installation image. Nothing was erased: a reset starts the old system"
    ;;
  step)
    fail "$name was not installed: the last step above did not end within $(step_seconds) seconds" \
      "its disks may be erased. One of them may hang: read \`$(as_typed "$installed") dmesg\`, start the installer again, and install again. On a slow line, raise --timeout above this limit"
    ;;
  reboot)
    fail "$name was installed, but the machine did not restart $limit" \
      "the installer still answers: run \`$(as_typed "$installed") reboot\`, or reset the machine"
    ;;
  esac
}

# start_installer ARGUMENT...: nixos-anywhere does not restart a machine that runs an installer already.
start_installer() {
  [ "$installer_port" = "$port" ] || keep_host_key
  anywhere "$target" "$@" --phases kexec ${kexec:+--kexec "$kexec"} || {
    explain_overdue
    fail "the installer did not start on $target" \
      "correct the error of nixos-anywhere above; a machine without Internet needs --kexec FILE. Nothing was erased, but the machine may be restarting: look at its screen"
  }
  use_port "$installer_port"
  outcome="nothing was erased; the machine is in the installer"
  [ "$installer_port" != "$port" ] || return 0
  # Another run finds the host key only under the configured port, or under none.
  local login=''
  [ "$port" = "$configured_port" ] || [ "$(known_as)" != "[$network_name]:$port" ] ||
    login=", after logging in once with \`$(as_typed "$installed")\`. The host key is that of port $port"
  say "The installer listens on port $installer_port: if you start again, add --port $installer_port$login"
}

# From now on, `add` leaves the machine alone (add/repository.sh).
mark_installed() { [[ -z $host_folder || $dry_run = yes ]] || rm -f "$host_folder/.unfinished"; }

erase_and_install() {
  [[ -z $(fact hostKey)$(fact tokenFile) && $for_restore = no ]] || extra+=(--extra-files "$files")
  # --copy-host-keys: the machine keeps the ssh host key that the user knows.
  anywhere "$installed" --store-paths "$disko_script" "$toplevel" --phases disko,install,reboot --copy-host-keys "${extra[@]}" || {
    explain_overdue
    fail "$name was not installed" \
      "its disks may be erased: correct the error above, ${install_again:-run \`umount -R /mnt\` in the installer, and install again}. If the machine has restarted or lost its power, first start it from a NixOS installation image"
  }
  mark_installed
  use_port "$system_port"
}
