#!/usr/bin/env bash
# Tries a new system. The old one stays the boot default until `keep`, and returns by itself if nobody says that in time.
#
#   hatrack-trial begin SYSTEM switch|reboot|no-way-back SECONDS [NOTE]
#   hatrack-trial keep [SYSTEM]
#   hatrack-trial back
#
# NOTE is one word that is stored with the trial. Each step may be interrupted: the state is written before the first change, and removed
# after the last.
set -euo pipefail

: "${BOOT_PARTITION:=/boot}"
readonly state=/var/lib/hatrack-trial/trial
readonly profile=/nix/var/nix/profiles/system
# A profile of its own gives the new system a boot entry and protects it from the garbage collector. In the system profile, failed trials
# would push the old system out of the boot menu.
readonly trial_profile=/nix/var/nix/profiles/system-profiles/trial

fail() {
  echo "error: $1" >&2
  exit 2
}

load() { [ -e $state ] && read -r phase how old new boot seconds note <$state; }

save() { # PHASE
  echo "$1 $how $old $new $boot $seconds $note" >$state.new && sync $state.new && mv $state.new $state && sync ${state%/*}
}

close() {
  rm $state
  sync ${state%/*}
  echo "$1"
  systemctl stop --no-block hatrack-trial.service 'hatrack-trial-timer-*.service' 2>/dev/null || true
}

runs() { [ /run/current-system -ef "$1" ]; }
has_rebooted() { [ "$boot" != "$(</proc/sys/kernel/random/boot_id)" ]; }

# Status 4 says that a unit has failed, which may have done so before. The updater compares them.
switch() { timeout --kill-after 30 10m "$1/bin/switch-to-configuration" "$2" 9>&- || [ "$2,$?" = test,4 ]; }

make_default() { # SYSTEM
  [ $profile -ef "$1" ] || nix-env --profile $profile --set "$1"
  rm -f $trial_profile $trial_profile-*-link
  sync --file-system /nix/store
  switch "$1" boot
}

restart() { systemctl reboot --check-inhibitors=no || systemctl reboot --force; }

boot_once() {
  local entries
  switch "$old" boot
  mapfile -t entries < <(grep --files-with-matches --fixed-strings "init=$new/init" "$BOOT_PARTITION"/loader/entries/*.conf)
  [ ${#entries[@]} -gt 0 ] || fail "$BOOT_PARTITION has no boot entry for $new"
  # With boot counting, the name of the file has counters, as in NAME+3.conf. The id of the entry has none.
  local name=${entries[0]##*/}
  name=${name%.conf}
  bootctl set-oneshot "${name%+[0-9]*}.conf"
}

begin() {
  [[ $* =~ ^/[^[:space:]]+\ (switch|reboot|no-way-back)\ [0-9]+(\ [^[:space:]]+)?$ ]] || usage
  [ -x "$1/bin/switch-to-configuration" ] || fail "$1 is not a NixOS system on this machine"
  if load; then
    if runs "$new" || ! has_rebooted; then fail "$new is on trial: end that with \`hatrack-trial keep\` or \`hatrack-trial back\`"; fi
    back
  fi
  old=$(readlink -f /run/current-system) new=$(readlink -f "$1") how=$2 seconds=$3 note=${4--} boot=$(</proc/sys/kernel/random/boot_id)
  [ $profile -ef "$old" ] || fail "the running system is not the boot default, so a reboot would not bring it back"
  ! runs "$new" || fail "$new runs already"
  mkdir -p ${state%/*} ${trial_profile%/*}
  save beginning
  # It is a service that sleeps, because a reload of systemd would start the time of a timer anew.
  systemd-run --quiet --collect --unit "hatrack-trial-timer-$$" --property SyslogIdentifier=hatrack-trial "$0" expire
  nix-env --profile $trial_profile --set "$new"
  case $how in
  switch) switch "$new" test ;;
  reboot) boot_once ;;
  no-way-back) make_default "$new" ;;
  esac
  save trying
  echo "trying $new for $seconds seconds"
  [ "$how" = switch ] || restart
}

keep() {
  if ! load; then
    if [ $# = 1 ] && runs "$1" && [ $profile -ef "$1" ]; then return; fi
    fail "no system is on trial"
  fi
  [ "${1-$new}" -ef "$new" ] || fail "another system is on trial: $new"
  if ! runs "$new" || [[ $phase != trying && $phase != keeping ]]; then fail "$new has not started, or is being taken back"; fi
  save keeping
  make_default "$new"
  close "kept $new"
}

back() {
  load || return 0
  if [[ $how != no-way-back && $phase != keeping && ! $profile -ef $old ]]; then
    make_default "$(readlink -f $profile)"
    close "somebody has chosen the boot default by hand: the trial of $new is over"
    return
  fi
  local was=$phase
  # A full disk must not keep the new system alive.
  save returning || true
  if has_rebooted && runs "$new"; then
    # As little as possible is asked of a system that may be broken. The old one cleans up.
    [ "$how,$was" = reboot,trying ] || make_default "$old"
    echo "restarting into $old"
    restart
    return
  fi
  if [ "$how" = switch ] && ! has_rebooted && ! switch "$old" test; then
    echo "the switch back has failed: restarting into $old"
    [ $profile -ef "$old" ] || make_default "$old"
    restart
    return
  fi
  # It fails if no entry is set. One that stays names an entry that is removed next.
  [ "$how" != reboot ] || bootctl set-oneshot '' 2>/dev/null || true
  make_default "$old"
  close "took $new back"
}

locked() {
  exec 9>/run/hatrack-trial.lock
  flock 9
  "$@"
}

expire() {
  load || return 0
  sleep "$seconds"
  echo "nobody has kept $new within $seconds seconds"
  locked back
}

# Runs early in each boot, and in a switch that adds its unit.
resume() {
  if ! load || ! has_rebooted; then return; fi
  if runs "$new" && [ "$phase" != keeping ]; then
    expire
    return
  fi
  systemctl is-system-running --quiet --wait || true
  if runs "$new"; then locked keep "$new"; else locked back; fi
}

# Runs a command as a service, which outlives ssh and the restarts of a switch.
detach() {
  local unit=hatrack-trial-$1-$$.service
  systemd-run --quiet --wait --collect --unit "$unit" --property SyslogIdentifier=hatrack-trial "$0" locked "$@" && return
  journalctl --sync
  journalctl --boot --identifier hatrack-trial --lines 5 --output cat >&2
  exit 2
}

usage() { fail "usage: hatrack-trial begin SYSTEM switch|reboot|no-way-back SECONDS [NOTE] | keep [SYSTEM] | back"; }

# The script is called by its place in the store from here on: /run/current-system changes under it.
BASH_ARGV0=$(readlink -f "$0")
case ${1-} in
begin | keep | back) detach "$@" ;;
expire | resume | locked) "$@" ;;
*) usage ;;
esac
