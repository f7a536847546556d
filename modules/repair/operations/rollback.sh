# shellcheck shell=bash
# rollback:GENERATION, by hatrack-trial, which refuses another minor version of k3s on a server, and other versions of Helm charts.
#
#   AGENT    HOST/PORT of the agent, if this machine has one
profile=/nix/var/nix/profiles/system
wanted=$profile-$1-link

# The operation is a service and holds the lock, so hatrack-trial need not detach.
roll_back() { hatrack-trial locked rollback "$@"; }
runs() { [ "$(readlink --canonicalize /run/current-system)" = "$(readlink --canonicalize "$1")" ]; }
agent_is_ready() (
  exec 3<>"/dev/tcp/$AGENT" && printf 'GET /readyz HTTP/1.0\r\n\r\n' >&3 && read -r -t 20 _ status _ <&3 && [ "$status" = 200 ]
)

[[ $1 =~ ^[0-9]+$ && -x $wanted/bin/switch-to-configuration ]] || skip "there is no generation $1: see nixos-rebuild list-generations"
! runs "$wanted" || skip "generation $1 runs already: choose another"
[ -e "$wanted/etc/systemd/system/hatrack-apply.service" ] || skip "generation $1 takes no orders, so nothing could repair it: choose another"
skip_during_a_switch

# Without the API server no generation makes the agent ready, and that is no reason to go back.
was_ready=false
if [ -n "${AGENT-}" ] && agent_is_ready; then was_ready=true; fi
former_default=$(readlink --canonicalize $profile)
former=$(readlink --canonicalize /run/current-system)
undo() { roll_back --force "$former" && { [ "$former" = "$former_default" ] || roll_back --force --boot "$former_default"; }; }

status=0
said=$(roll_back "$1" 2>&1) || status=$?
[ $status != 75 ] || skip "generation $1 is refused: ${said##*error: }"
printf '%s\n' "$said" >&2
{ [ $status = 0 ] && runs "$wanted"; } || fail "the switch to generation $1 failed, and was taken back"
for unit in hatrack-apply ${AGENT:+hatrack-agent}; do
  within 120 systemctl is-active --quiet "$unit" || fail "$unit does not run in generation $1, which was taken back"
done
! $was_ready || within 300 agent_is_ready || fail "the agent is not ready in generation $1, which was taken back"
