#!/usr/bin/env bash
# Closes all open streams of a cluster. Kubernetes checks permissions only when a stream opens.
# shellcheck disable=SC2034,SC2154 # the parts in datastore/ share their variables
set -euo pipefail

: "${HATRACK_LIBEXEC:=$(dirname "${BASH_SOURCE[0]}")}"
for part in install/output install/duration datastore/servers; do
  # shellcheck source=/dev/null # each is checked by itself
  . "$HATRACK_LIBEXEC/$part.sh"
done

usage() {
  cat <<'USAGE'
Usage: nix run .#close-streams -- [OPTION]...

Closes every open watch, log, exec, attach and port-forward, of all users. It restarts k3s on one server after the other, and then on the
other members of Kubernetes. Pods keep running. Run it after `hatrack person remove`, and before you change any secret.

The exit code is 0 only if all machines were restarted.

  --flake FOLDER       the repository of the cluster [default: .]
  --timeout MINUTES    limit for each restart; 90s means seconds [default: 5]
  --force              restart even during an update, or if a server is not ready, which can cost etcd its majority for a while
USAGE
}

parse_arguments() {
  flake=. timeout=5 force=no
  while [ $# -gt 0 ]; do
    case $1 in
    --help | -h) usage && exit 0 ;;
    --force) force=yes ;;
    --flake | --timeout)
      [ $# -ge 2 ] || fail "$1 needs a value" "see --help"
      printf -v "${1#--}" %s "$2"
      shift
      ;;
    *) fail "unknown argument $1" "see --help" ;;
    esac
    shift
  done

  timeout_seconds=$(in_seconds --timeout "$timeout")
  [ "$timeout_seconds" -gt 0 ] || fail "--timeout must be more than 0" "see --help"
}

check_servers() {
  local name problems=() outcome="nothing was restarted: mend that, or use --force"
  for name in "${servers[@]}"; do
    if ! look "$name"; then
      problems+=("$name: $reason")
    elif [ -z "$(seen "$name" ready)" ]; then
      problems+=("$name: its k3s is not ready")
    elif [ -n "$(seen "$name" trial)$(seen "$name" busy)" ]; then
      problems+=("$name: an update or a repair is under way")
    fi
  done
  refuse_problems "not all servers can be restarted safely"
}

restart_all() {
  local name problems=() outcome="run this again when they work; a machine that is switched off has no streams"
  for name in "${servers[@]}"; do
    say "restarting k3s on $name"
    on "$name" restart "$timeout_seconds" && continue
    [ $force = yes ] || fail "$name has not come back, and the streams of the later machines are still open" "mend it, and run this again"
    problems+=("$name")
  done

  # An administrator can also connect to a kubelet directly. A trial would take the restart for a fault of its system.
  local restart='systemctl try-restart k3s.service'
  [ $force = yes ] || restart="if [ -e /var/lib/hatrack-trial/trial ]; then echo 'an update is under way' >&2; false; else $restart; fi"
  for name in "${agents[@]}"; do
    say "restarting k3s on $name"
    over_ssh "$timeout_seconds" "$name" "$restart" </dev/null || problems+=("$name")
  done
  refuse_problems "streams may still be open on"
}

parse_arguments "$@"
read_hosts
[ $force = yes ] || check_servers
restart_all
say "All streams are closed."
