#!/usr/bin/env bash
# Runs the script of an operation in its unit, and tells hatrack-apply how it ended: by the exit status and the unit's status text.
#
#   hatrack-operation SCRIPT ARGUMENT
#   ARGUMENTS       the patterns of the arguments that the operation takes, separated by spaces
#   MACHINE_LOCK    another file for the lock of the machine
#
# The script gets the argument as $1, and the functions below. If it defines `undo`, that runs when the script fails or is stopped.
set -euo pipefail

readonly skipped=75 terminated=143

# say TEXT: the message of the outcome.
say() {
  printf '%s\n' "$1" >&2
  systemd-notify --status="${1//$'\n'/ }" || true
}

# skip TEXT: a precondition is not met, and nothing was changed.
skip() {
  trap unlock EXIT
  say "$1"
  exit $skipped
}

# fail TEXT
fail() {
  say "$1"
  exit 1
}

# within SECONDS COMMAND...: tries the command every second until it succeeds. The wall clock plays no part.
within() {
  local now end
  IFS=. read -r now _ </proc/uptime
  end=$((now + $1))
  until "${@:2}"; do
    IFS=. read -r now _ </proc/uptime
    [ "$now" -lt $end ] || return 1
    sleep 1
  done
}

# api_is_ready [OPTION OF KUBECTL...]
api_is_ready() { kubectl --request-timeout=20s "$@" get --raw /readyz >/dev/null; }

skip_during_a_switch() {
  local lock=/run/nixos/switch-to-configuration.lock
  [ ! -e $lock ] || flock --nonblock --shared $lock true || skip "a switch runs: wait for its end"
}

# The lock that hatrack-trial takes for each of its steps. Between them a trial holds the machine for as long as one of its units runs, so
# a trial whose way back has failed does not keep repair out.
lock_the_machine() {
  local units lock=${MACHINE_LOCK:-/run/hatrack-trial.lock}
  # Whoever can read the file can hold the lock.
  (umask 077 && : >>"$lock")
  exec 9>"$lock"
  flock --nonblock 9 || skip "an update, a rollback or another operation runs on this machine: wait for its end"
  [ -e /var/lib/hatrack-trial/trial ] || return 0
  units=$(systemctl list-units --state active,activating --plain --no-legend 'hatrack-trial*') || units=unknown
  [ -z "$units" ] || skip "a new system is on trial: wait until it is kept or taken back"
}

# A process that the script leaves behind has inherited the lock.
unlock() { flock --unlock 9 2>/dev/null || true; }

undo() { :; }

# Whoever can start the unit chooses its argument, so the unit does not rely on hatrack-apply's check.
is_allowed() {
  local patterns pattern
  [[ $1 =~ ^[A-Za-z0-9][A-Za-z0-9._:/@-]*$ && $1 != *..* ]] || return 1
  read -r -a patterns <<<"$ARGUMENTS"
  for pattern in "${patterns[@]}"; do
    # shellcheck disable=SC2053 # it is a pattern
    [[ $1 != $pattern ]] || return 0
  done
  return 1
}

finish() {
  local status=$?
  [ $status = 0 ] || undo || say "it did not succeed, and could not be undone: look at the machine"
  unlock
  # A program of the script may end with the status that means `skip`.
  exit $((status == skipped ? 1 : status))
}

if [ $# != 2 ] || ! is_allowed "$2"; then skip "the operation takes only: $ARGUMENTS"; fi
lock_the_machine
trap finish EXIT
trap 'exit $terminated' TERM
# shellcheck source=/dev/null
source "$1" "$2"
