#!/bin/sh
# The program of the example agent. A real one would give `hatrack mcp --write` to its model.
#
#   scout.sh MEMORY
set -eu
trap exit TERM
cd "$1"

# The roles, the quota and the hat take effect a moment after the pod may have started.
retry() { until "$@"; do sleep 2; done; }

date >>starts
retry hatrack signal STATE "this is start $(wc -l <starts)"

if [ ! -e proposed ]; then
  retry hatrack proposal create deployments.apps/web --patch '{"spec": {"replicas": 2}}' --auto-merge --rationale "one pod is not enough"
  touch proposed
fi

while sleep 1; do :; done
