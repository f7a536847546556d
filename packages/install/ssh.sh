# Connections to the machine. They follow the user's ssh configuration, and accept only the host key that the user knows.
# shellcheck shell=bash disable=SC2034,SC2154 # the parts of install.sh share their variables

# Nix cannot parse an IPv6 address in the URL that nixos-anywhere makes, so that gets this name instead.
readonly IPV6_NAME=ipv6.invalid

prepare_ssh() {
  real_ssh=$(command -v ssh)
  ssh_settings=$("$real_ssh" -G -T ${port:+-p "$port"} -- "$target") || fail "ssh does not accept $target" "correct the error above"
  configured_port=$("$real_ssh" -G -T -- "$target" | sed -n 's/^port //p')
  port=$(ssh_setting port)
  # The target may be a name that only ssh knows.
  network_name=$(ssh_setting hostname)
  known_hosts=${HATRACK_KNOWN_HOSTS:-$(ssh_setting userknownhostsfile)}
  # People switch the check of host keys off like this.
  case $known_hosts in '' | none | /dev/null) known_hosts=$HOME/.ssh/known_hosts ;; esac

  installed=root@${target##*@}
  ssh_options=(-p "$port") redirect=()
  [ -z "$identity" ] || ssh_options+=(-i "$identity" -o IdentitiesOnly=yes)
  mkdir "$work/bin"
  if [ "$port" != "$configured_port" ] && [ "$(known_as)" = "[$network_name]:$configured_port" ]; then keep_host_key; else wrap_ssh; fi
  PATH=$work/bin:$PATH
}

ssh_setting() { sed -n "s/^$1 //p" <<<"$ssh_settings"; }

# wrap_ssh OPTION...: writes the wrapper of ssh. nixos-anywhere switches the check of host keys off, but ssh uses the first value of an
# option, which is that of the wrapper.
wrap_ssh() {
  # A machine that loses its power does not close its connections. ssh gives up after a minute of silence.
  local limits=(-o ConnectTimeout=10 -o ServerAliveInterval=10 -o ServerAliveCountMax=5)
  {
    echo "#!$BASH"
    # A ProxyCommand may call ssh for another machine.
    printf 'PATH=%q address=%q\n' "$user_path" "${target##*@}"
    printf '%q ' exec "$real_ssh" -o StrictHostKeyChecking=yes -o "UserKnownHostsFile=$known_hosts" "${limits[@]}" "$@"
    echo "\"\${@/%@$IPV6_NAME/@\$address}\""
  } >"$work/bin/ssh"
  chmod +x "$work/bin/ssh"
}

# The host key stays the same when the port or the address changes.
keep_host_key() { wrap_ssh -o "HostKeyAlias=$(known_as)"; }

# Prints the name under which known_hosts has the key of the target. Like ssh, it falls back to the name without a port. The configured
# port comes last: an installer that an earlier run has started has the key of that.
known_as() {
  ssh_setting hostkeyalias | grep . && return
  local known file
  for known in "[$network_name]:$port" "$network_name" "[$network_name]:$configured_port"; do
    for file in $known_hosts $(ssh_setting globalknownhostsfile); do
      if ssh-keygen -F "$known" -f "$file" >/dev/null 2>&1; then
        echo "$known"
        return
      fi
    done
  done
  echo "$network_name"
}

# use_port PORT: from now on, ssh connects to the installer or to the new system.
use_port() {
  [ "$1" = "$port" ] || keep_host_key
  ssh_options[1]=$1
}

# use_address ADDRESS: the target keeps its settings in the user's ssh configuration, such as a key or a jump host.
use_address() {
  keep_host_key
  redirect=(-o "HostName=$1")
}

# on_machine COMMAND...: runs a command as root in the installer or in the new system.
on_machine() { timeout --foreground "$timeout_seconds" ssh "${ssh_options[@]}" "${redirect[@]}" "$installed" "$@"; }

# The same, but a dry run prints the command.
run_on_machine() {
  if [ "$dry_run" = yes ]; then run ssh "${ssh_options[@]}" "${redirect[@]}" "$installed" "$@"; else on_machine "$@"; fi
}

# as_typed TARGET: prints the ssh command for people to paste.
as_typed() {
  local words=(ssh)
  [ "${ssh_options[1]}" = "$configured_port" ] || words+=(-p "${ssh_options[1]}")
  [ -z "$identity" ] || words+=(-i "$identity")
  if [ ${#redirect[@]} -gt 0 ] && [[ $1 =~ @[0-9.]+$|: ]]; then
    set -- "root@${redirect[1]#*=}"
  else
    words+=("${redirect[@]}")
  fi
  printf '%q ' "${words[@]}"
  printf %s "$1"
}

# Prints the target and the options with which another app reaches the machine as it is now.
as_arguments() {
  if [ ${#redirect[@]} -gt 0 ] && [[ $installed =~ @[0-9.]+$|: ]]; then printf %s "root@${redirect[1]#*=}"; else printf %s "$installed"; fi
  [ "${ssh_options[1]}" = "$configured_port" ] || printf ' --port %s' "${ssh_options[1]}"
  [ -z "$identity" ] || printf ' --identity %q' "$identity"
}
