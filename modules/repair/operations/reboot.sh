# shellcheck shell=bash
# reboot:now. hatrack-apply records the next boot as its success.
#
#   OTHER_SERVERS    on a server, the URLs of the other API servers, separated by spaces
#   SERVERS          the number of all servers, with this one and those whose address is unknown
#   NODE             the name of this server in Kubernetes
read -r -a others <<<"${OTHER_SERVERS-}"
servers=${SERVERS:-$((${#others[@]} + 1))} node=${NODE:-$HOSTNAME} ready=()

# This machine's own API server may be the reason for the reboot.
ask() { kubectl --request-timeout=20s --server="${ready[0]}" --namespace=kube-system "$@"; }
boot_of() { ask get node "$1" --ignore-not-found --output='jsonpath={.status.nodeInfo.bootID}'; }

# A server is ready for a while after its reboot has begun. So it holds a Lease, until its kubelet reports another boot or for 30 minutes.
take_turn() {
  local lease version holder since boot now age unknown="the API server does not say whether another server reboots: ask again"
  lease=$(ask get lease hatrack-reboot --ignore-not-found \
    --output='jsonpath={.metadata.resourceVersion} {.spec.holderIdentity} {.spec.acquireTime} {.metadata.annotations.boot}') || skip "$unknown"
  read -r version holder since boot <<<"$lease"
  if [ -n "$since" ] && [ "$holder" != "$node" ]; then
    now=$(boot_of "$holder") || skip "$unknown"
    age=$((EPOCHSECONDS - $(date --date="$since" +%s)))
    [ "$now" != "$boot" ] || [ "${age#-}" -ge 1800 ] || skip "$holder reboots since $since: wait until it is back"
  fi
  boot=$(boot_of "$node") || skip "$unknown"
  ask "$([ -n "$version" ] && echo replace || echo create)" --validate=false --filename=- <<LEASE || skip "another server may have begun to reboot: ask again"
{"apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
 "metadata": {"name": "hatrack-reboot", "resourceVersion": "$version", "annotations": {"boot": "$boot"}},
 "spec": {"holderIdentity": "$node", "acquireTime": "$(date --utc +%FT%T.000000Z)"}}
LEASE
  # shellcheck disable=SC2317,SC2329 # operation.sh calls it
  undo() { ask delete lease hatrack-reboot; }
}

skip_during_a_switch
for server in "${others[@]}"; do
  ! api_is_ready --server="$server" || ready+=("$server")
done
[ ${#others[@]} = 0 ] || [ ${#ready[@]} -gt 0 ] || skip "no other server is ready: repair one of them first"
if [ "$servers" -ge 3 ]; then
  majority=$((servers / 2 + 1))
  [ ${#ready[@]} -ge $majority ] ||
    skip "etcd needs $majority of $servers servers, and ${#ready[@]} would be left: repair another first; each needs hatrack.host.address"
  take_turn
fi
# The shutdown may stop this unit before systemctl has returned. Only a failure of systemctl gives the turn back.
trap '' TERM
systemctl start --no-block --job-mode=replace-irreversibly reboot.target
