# Reaches the machine, and finds out what it has and what it runs.
# shellcheck shell=bash disable=SC2034,SC2154 # the parts of add.sh share their variables

# log_in TARGET [OPTION...]: with a key, because the installer and the new system take no password. ssh's words go to $work/login.
log_in() {
  timeout --foreground "$timeout_seconds" ssh -n -v -o ControlPath=none -o PasswordAuthentication=no -o KbdInteractiveAuthentication=no \
    "${@:2}" "${ssh_options[@]}" "$1" true >/dev/null 2>"$work/login"
}

login_said() { grep --quiet --extended-regexp "$1" "$work/login"; }

# The installer and the new system take only root, and may listen on another port than the system before them.
reach_again() {
  local given=${ssh_options[1]} candidate
  for candidate in "$given" "${port_after:-22}"; do
    use_port "$candidate"
    if log_in "$installed" -o BatchMode=yes; then
      target=$installed
      return
    fi
  done
  use_port "$given"
}

make_contact() {
  ! log_in "$target" || return 0
  if login_said 'host key is known' && has_terminal; then
    # ssh shows the fingerprint, and asks.
    "$real_ssh" -n -o StrictHostKeyChecking=ask -o "UserKnownHostsFile=$known_hosts" -o PasswordAuthentication=no \
      -o KbdInteractiveAuthentication=no "${ssh_options[@]}" "$target" true || :
    ! log_in "$target" || return 0
  fi
  explain_login
}

explain_login() {
  local hint="switch the machine on, start a Linux with sshd on it, and check its address"
  if login_said 'host key is known'; then
    hint="log in once with \`$(as_typed "$target")\`, and compare the host key"
  elif login_said 'Host key verification failed'; then
    hint="if you have started another system on it, run \`ssh-keygen -R '$(known_as)'\`; otherwise this address leads to another machine"
  elif login_said 'Permission denied'; then
    hint="install your key there with \`ssh-copy-id $target\`, or name it with --identity"
  fi
  fail "cannot reach $target over ssh: $(grep --invert-match --extended-regexp '^(debug[0-9]|OpenSSH_)' "$work/login" | tail -n 1 | tr -d '\r')" "$hint; $outcome"
}

# Puts the facts about the machine into $surveyed.
survey() {
  surveyed=$(timeout --foreground "$timeout_seconds" ssh "${ssh_options[@]}" "${redirect[@]}" "$target" sh -s <"$HATRACK_LIBEXEC/add/survey") ||
    fail "cannot look at $target over ssh" "correct the error above; $outcome"
}

surveyed_value() { sed -n "s/^$1=//p" <<<"$surveyed"; }

runs_this_host() { [ "$(surveyed_value host)" = "$name" ]; }

# An installation may have ended unseen, as when this computer went to sleep.
notice_installation() {
  if [ "$state" = unfinished ] && runs_this_host; then
    rm "$host_folder/.unfinished"
    state=installed
  fi
}

# The host is described already, so this must be the machine that it describes.
refuse_other_machine() {
  local mac described
  described=$(own 'macAddresses[]')
  [ -n "$described" ] || return 0
  for mac in $described; do
    if seen_value link | grep --quiet --ignore-case " $mac "; then return; fi
  done
  fail "the name $name is taken: $target has none of the MAC addresses in $host_folder/machine.json" \
    "choose another name for this machine, or correct that file; $outcome"
}

# An attempt that was cut off while it installed has left the new disks mounted, and may have left the program that receives the system.
release_disks() {
  was_erasing || return 0
  look "$target"
  refuse_other_machine
  if ! runs_installer || ! seen_value busy | grep --quiet ' /mnt$'; then return; fi

  say "unmounting the disks of the interrupted installation"
  on_machine 'umount -R /mnt || { pkill -x nix-store; sleep 3; umount -R /mnt; }' ||
    fail "cannot unmount /mnt in the installer" "start the machine from a NixOS installation image, and run this command again"
}

# Whether the target may be the host while it starts. A static address may have replaced the one that the user knows.
may_be_host() { ! is_address "$network_name" || [[ $network_name = "$new_address" || $(own isStatic) = true ]]; }

# For a host that `add` must not erase: makes sure that the machine runs it, and prepares the wait for its node.
find_installed_machine() {
  read_facts
  local taken
  taken="check the address, because $name is at $(fact address). Another machine needs another name. $outcome"
  system_port=${ssh_options[1]} new_port=${port_after:-$(fact sshPorts | sed -n 1p)} new_address=$(fact address) moves=no
  target=$installed

  local deadline=$((SECONDS + wait_seconds)) has_waited=no has_met=no
  until find_system && on_machine true 2>"$work/answer"; do
    if grep --quiet --extended-regexp 'Host key|denied' "$work/answer" && [ $has_met = no ]; then
      make_contact
      has_met=yes
      continue
    fi
    if [ $SECONDS -ge $deadline ] || ! may_be_host; then
      fail "the name $name is taken by a host${new_address:+ at $new_address}, and $target does not answer: $(tail -n 1 "$work/answer" | tr -d '\r')" \
        "if it is that machine, switch it on or look at its screen. Otherwise choose another name; $outcome"
    fi
    [ $has_waited = yes ] || say "$name is a host of the flake already, so nothing is erased: waiting until it answers"
    has_waited=yes
    sleep 5
  done

  survey
  if runs_this_host; then
    say "$name is installed already"
  elif [ "$(surveyed_value installer)" = yes ]; then
    fail "$name is a host of the flake already, but $target runs an installer" \
      "if it was just installed, remove its USB stick, restart it, and run this command again. To erase it and install $name again, use \`nix run .#install\`"
  else
    fail "the name $name is taken by a host of the flake, which $target does not run" "$taken"
  fi
}

confirm_erasing() {
  [ -n "$erase" ] || has_terminal ||
    fail "there is no terminal to confirm this" "add --yes-erase $name; $outcome"
  say "The machine restarts into an installer before that. To change the host first, press Ctrl-C, edit $host_folder, and run this command again."
  confirm
}
