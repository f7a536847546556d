# shellcheck shell=bash
# reboot:now. hatrack-apply records the next boot as its success.
#
#   OTHER_SERVERS    on a server, the URLs of the other API servers, separated by spaces
another_is_ready() {
  local server
  for server in $OTHER_SERVERS; do
    ! api_is_ready --server="$server" || return 0
  done
  return 1
}

skip_during_a_switch
[ -z "${OTHER_SERVERS-}" ] || another_is_ready || skip "no other server is ready: repair one of them first"
systemctl start --no-block --job-mode=replace-irreversibly reboot.target
