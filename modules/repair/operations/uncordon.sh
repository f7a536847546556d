# shellcheck shell=bash
# uncordon:NODE, after `drain`.
node=$1

drained=$(kubectl --request-timeout=20s get node "$node" --ignore-not-found \
  --output='jsonpath={.metadata.annotations.society\.zeta\.io/drained}') || skip "the API server does not answer: bring it back first"
[ "$drained" = true ] || skip "$node was not cordoned by drain: a person uses kubectl uncordon"

cordoned=$(kubectl --request-timeout=20s patch node "$node" --type=merge --output='jsonpath={.spec.unschedulable}' \
  --patch='{"metadata": {"annotations": {"society.zeta.io/drained": null}}, "spec": {"unschedulable": null}}')
[ "$cordoned" != true ] || fail "$node is still cordoned"
