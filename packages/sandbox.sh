#!/usr/bin/env bash
# Runs a cluster in Docker, with the operator and simulated machines. sandbox.nix sets FIXTURES, K3S_VERSION and OPERATOR_ACCESS.
set -euo pipefail

usage() {
  cat <<'USAGE'
Runs a cluster on this computer, to try manifests: k3s in Docker, hatrack's manifests, the operator and three simulated machines.

Usage: nix run .#sandbox [-- --delete]

  --delete    remove the cluster and its files

It prints the path of its own kubeconfig, and never reads or changes yours. Ctrl-C stops the operator and the machines.
The cluster keeps its objects for the next start.
USAGE
}

readonly cluster=hatrack-sandbox
# NAME:CLASS:FIXTURE
readonly machines=(gpu-1:gpu-worker:server-8gpu phones-1:phone-orchestrator:phones-20 pi-1:pi-ai-hat:pi5-ai-hat-plus)
readonly patience=300
readonly start_over="correct the error above and run this again, or start over with \`nix run .#sandbox -- --delete\`"

say() { printf '%s\n' "$*" >&2; }

# fail PROBLEM HINT
fail() {
  say "error: $1"
  say "hint: $2"
  exit 2
}

# The limit includes the download of the images. k3d would create a folder for its configuration.
k3d() { XDG_CONFIG_HOME=$folder timeout --foreground 20m k3d "$@"; }
kubectl() { command kubectl --request-timeout 30s "$@"; }

# From here on, no program knows the user's cluster. Without KUBECONFIG, `k3d cluster delete` would rewrite the user's kubeconfig.
enter_folder() {
  folder=$(realpath --canonicalize-missing "${XDG_STATE_HOME:-$HOME/.local/state}")/$cluster
  [[ $folder != *:* ]] || fail "KUBECONFIG cannot name a file in $folder" "set XDG_STATE_HOME to a path without a colon"
  umask 077
  mkdir -p "$folder" || fail "cannot create $folder" "set XDG_STATE_HOME to a folder of your own"
  exec 9>"$folder/lock"
  flock -n 9 || fail "the sandbox is running" "press Ctrl-C in its terminal first"
  unset "${!HATRACK_@}" RESTART
  export KUBECONFIG=$folder/kubeconfig KUBECACHEDIR=$folder/cache XDG_CACHE_HOME=$folder/cache
}

cluster_exists() {
  local clusters
  clusters=$(k3d cluster list --output json) || fail "k3d cannot reach Docker" "start Docker, and check that \`docker ps\` works without sudo"
  jq --exit-status --arg name $cluster 'any(.name == $name)' <<<"$clusters" >/dev/null
}

start_cluster() {
  if cluster_exists; then
    k3d cluster start $cluster --timeout 15m >&2 || fail "the cluster does not start" "$start_over"
  else
    rm -rf "$folder/installed" "$folder/operator"
    # Without an address, the API server would be open to the network of this computer.
    k3d cluster create $cluster --timeout 15m --image "docker.io/rancher/k3s:v${K3S_VERSION/+/-}" --api-port 127.0.0.1:random \
      --kubeconfig-update-default=false --kubeconfig-switch-context=false \
      --k3s-arg '--disable=traefik@server:0' --k3s-arg '--disable=servicelb@server:0' >&2 || fail "cannot create the cluster" "$start_over"
  fi
  k3d kubeconfig get $cluster >"$KUBECONFIG" || fail "the cluster has no kubeconfig" "$start_over"
  SECONDS=0
  until kubectl get --raw /readyz >"$folder/said" 2>&1; do
    [ $SECONDS -lt $patience ] || fail "the API server is not ready after $patience s: $(cat "$folder/said")" "$start_over"
    sleep 1
  done
}

apply() { hatrack manifests "$@" | kubectl apply --filename - >/dev/null; }

# The user may have changed the limits and the first hats since the first start.
apply_manifests() {
  apply crds && kubectl wait --for=condition=Established --timeout ${patience}s crd --all >/dev/null || return
  if [ -e "$folder/installed" ]; then apply policies rbac; else apply core && touch "$folder/installed"; fi
}

replace_status() { kubectl replace --subresource status --validate=false --filename - >/dev/null; }

register_machines() {
  local machine name class fixture
  for machine in "${machines[@]}"; do
    IFS=: read -r name class fixture <<<"$machine"
    [ -z "$(kubectl get clusternode "$name" --ignore-not-found --output 'jsonpath={.status.devices}')" ] || continue
    rm -rf "$folder/machine"
    python3 "$FIXTURES/record" --expand "$FIXTURES/$fixture.tree" "$folder/machine" &&
      hatrack register --root "$folder/machine" --name "$name" --class "$class" >/dev/null || return
  done
  rm -rf "$folder/machine"
  # A real machine has these facts from NVML and from its adb server.
  kubectl get clusternode gpu-1 --output json | jq '.status.devices[].capacity.memory.value = "80Gi"' | replace_status || return
  kubectl get clusternode phones-1 --output json | jq '.status |= (
    (.devices[] | select(.class == "phone")) |= (.health = {state: "Ready", reason: "AdbDevice"} | .attributes.cleanup = {bool: true})
    | .summary.phones |= (split("/")[1] | "\(.)/\(.)")
    | (.conditions[] | select(.type == "DevicesHealthy")) += {status: "True", reason: "AllReady", message: ""})' | replace_status
}

start_operator() {
  mkdir -p "$folder/operator"
  STATE_DIRECTORY=$folder/operator timeout --foreground $patience bash "$OPERATOR_ACCESS" || fail "the operator has no certificate" "$start_over"
  echo 'listen = "127.0.0.1:0"' >"$folder/operator.toml"
  hatrack-operator run --config "$folder/operator.toml" --kubeconfig "$folder/operator/kubeconfig" >"$folder/operator.log" 2>&1 9>&- &
  operator=$!
  trap stop_operator EXIT
}

stop_operator() {
  kill "$operator" 2>/dev/null || return 0
  timeout 30 tail --pid "$operator" --sleep-interval 0.1 --follow /dev/null || kill -KILL "$operator" 2>/dev/null || true
}

# Does the work of the agents once, for all nodes. Real agents need Linux, and would start the services of hats on this computer.
simulate_agents() {
  local now changed
  now=$(date --utc +%FT%T.%6NZ)
  nodes=$(kubectl get clusternodes --output json) || return
  [ "$(jq '.items | length' <<<"$nodes")" != 0 ] || return 0
  changed=$(jq --arg now "$now" '.items[] | select(.status) | . as $before
    | (.status.worn // []) as $worn
    | .status.worn = [.status.hats[]?
        | {binding, state: (if .phase | IN("Warmup", "Active", "Probation") then "Running" else "Stopped" end)} as $report
        | first($worn[] | select({binding, state} == $report)) // $report + {since: $now}]
    | select(. != $before)' <<<"$nodes") || return
  [ -z "$changed" ] || replace_status <<<"$changed" || return
  jq --arg now "$now" '.items[] | {
    apiVersion: "coordination.k8s.io/v1",
    kind: "Lease",
    metadata: {name: .metadata.name, namespace: "society-system"},
    spec: {holderIdentity: (.spec.hardwareID // .metadata.name), leaseDurationSeconds: 40, renewTime: $now}
  }' <<<"$nodes" | kubectl apply --server-side --force-conflicts --validate=false --filename - >/dev/null
}

are_ready() { jq --exit-status '.items | all(any(.status.conditions[]?; .type == "Ready" and .status == "True"))' <<<"$nodes" >/dev/null; }

# Counts rounds and not seconds, which also pass while a laptop sleeps. A single failure is usually a conflict with the operator.
serve() {
  local announced='' failures=0
  while kill -0 "$operator" 2>/dev/null; do
    if simulate_agents 2>"$folder/said" && { [ -n "$announced" ] || are_ready; }; then
      failures=0
      if [ -z "$announced" ]; then
        say "the sandbox runs until Ctrl-C. In another terminal, run this, then \`hatrack nodes\`:"
        printf 'export KUBECONFIG=%q; unset HATRACK_CLUSTER\n' "$KUBECONFIG"
        announced=yes
      fi
    elif ((++failures >= 60)); then
      cat "$folder/said" >&2
      fail "the machines are not Ready; the operator's log is $folder/operator.log" "$start_over"
    fi
    sleep 2
  done
  tail "$folder/operator.log" >&2
  fail "the operator has ended" "$start_over"
}

case $#,${1-} in
0,)
  trap 'exit 0' HUP INT TERM
  enter_folder
  start_cluster
  apply_manifests || fail "cannot apply hatrack's manifests" "$start_over"
  register_machines || fail "cannot register the machines" "$start_over"
  start_operator
  serve
  ;;
1,--delete)
  enter_folder
  ! cluster_exists || k3d cluster delete $cluster >&2 || fail "cannot delete the cluster" "correct the error above, and run this again"
  rm -rf "$folder"
  say "the sandbox is removed"
  ;;
1,--help | 1,-h) usage ;;
*) fail "cannot understand \`$*\`" "see \`nix run .#sandbox -- --help\`" ;;
esac
