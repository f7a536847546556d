# shellcheck shell=bash
# restart:UNIT. It has succeeded when the unit stays active, and for the unit of the API server when that is ready.
#
#   STEADY      seconds for which the unit has to stay active
#   API_UNIT    the unit that runs the API server, if this machine has one
unit=$1
property() { systemctl show --value --property="$1" -- "$unit"; }

[ "$(property LoadState)" = loaded ] || skip "systemd has no unit $unit: correct hatrack.ops.operations.restart.arguments"
# A rule of the keeper that holds a unit must hold its aliases too, which the keeper cannot know. It does know that `k3s` is `k3s.service`.
id=$(property Id)
if [ "$unit" != "$id" ] && [ "$unit.service" != "$id" ] && is_allowed "$id"; then
  skip "$unit is another name of $id: ask for restart:$id"
fi
[ -z "$(property Job)" ] || skip "$unit is starting or stopping: wait for that"
# k3s is stopped by hand to restore etcd, for example.
[ "$(property ActiveState)" != inactive ] || skip "$unit was stopped on purpose: root starts it with systemctl"

systemctl reset-failed -- "$unit"
systemctl restart -- "$unit" || fail "$unit did not start: see journalctl -u $unit"
run=$(property InvocationID)
sleep "$STEADY"
[ "$(property ActiveState) $(property InvocationID)" = "active $run" ] ||
  fail "$unit did not stay active for $STEADY s: see journalctl -u $unit"
[ "$id" != "${API_UNIT-}" ] || within 300 api_is_ready || fail "the API server is not ready after 5 minutes: see journalctl -u $unit"
