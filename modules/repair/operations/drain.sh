# shellcheck shell=bash
# drain:NODE. The annotation tells `uncordon` that the cordon is not a person's.
#
#   DRAIN_TIME    time for the pods to go
node=$1

nodes=$(kubectl --request-timeout=20s get nodes --output=json) || skip "the API server does not answer: bring it back first"
any() { jq --exit-status --arg node "$node" "any(.items[]; $1)" <<<"$nodes" >/dev/null; }
# shellcheck disable=SC2016 # $node is jq's
{
  any '.metadata.name == $node' || skip "Kubernetes has no node $node: see kubectl get nodes"
  any '.metadata.name == $node and (.spec.unschedulable | not)' || skip "$node is cordoned already: uncordon it first"
  any '.metadata.name != $node and (.spec.unschedulable | not) and any(.status.conditions[]?; .type == "Ready" and .status == "True")' ||
    skip "no other node is Ready and takes pods: repair or uncordon one first"
}

# cordon ANNOTATION UNSCHEDULABLE: both in one write.
cordon() {
  kubectl --request-timeout=20s patch node "$node" --type=merge \
    --patch='{"metadata": {"annotations": {"society.zeta.io/drained": '"$1"'}}, "spec": {"unschedulable": '"$2"'}}'
}
undo() { cordon null null; }

cordon '"true"' true
kubectl drain "$node" --ignore-daemonsets --delete-emptydir-data --timeout="$DRAIN_TIME" ||
  fail "some pods could not be evicted, and $node takes pods again"
