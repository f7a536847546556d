#!/usr/bin/env bash
# Runs a controller on the control planes, from the image of this system. It leaves a controller that somebody else applied.
#
#   KUBECONFIG   kubeconfig of the administrator
#   MANIFESTS    folder of the controller: k8s/agents/workloads, k8s/builds or k8s/runs
#   DEPLOYMENT   name of its Deployment [default: hatrack-workloads]
#   IMAGE        archive of the controller's image, which k3s imports
#   NODE         name of this node
#   PATIENCE     seconds to wait for the import [default: 300]
set -euo pipefail

readonly name=${DEPLOYMENT:-hatrack-workloads}
readonly label=app.kubernetes.io/managed-by owner=hatrack-nixos

# leave_foreign NAMESPACE NAME: ends the script if somebody else applied this Deployment.
leave_foreign() {
  local found
  found=$(kubectl get deployment "$2" --namespace "$1" --ignore-not-found --output json)
  if [ -n "$found" ] && [ "$(jq --raw-output --arg key "$label" '.metadata.labels[$key]' <<<"$found")" != "$owner" ]; then
    echo "the Deployment $2 is your own, and stays as it is; to replace it, delete it and restart this service" >&2
    exit 0
  fi
}

apply() { kubectl apply --server-side --force-conflicts --field-manager "$owner" --filename "$1" >&2; }

# Only control planes run this script, so only they can say when their image is new.
on_control_planes() {
  jq --arg key "$label" --arg owner "$owner" --arg role node-role.kubernetes.io/control-plane '
    .metadata.labels[$key] = $owner
    | .spec.template.spec += {nodeSelector: {($role): "true"}, tolerations: [{key: $role, operator: "Exists", effect: "NoSchedule"}]}'
}

archive=$(tar --extract --gzip --to-stdout --file "$IMAGE" manifest.json)
readonly archive

# Hosts are updated one by one, and some may stay behind. A pod starts on all of them only with the last tag, which each version has.
with_common_tag() {
  jq --argjson archive "$archive" '
    ($archive[0].RepoTags[-1] | split(":")[-1]) as $tag
    | (.. | strings) |= sub("^(?<image>localhost/hatrack(-operator)?):.*"; "\(.image):\($tag)")'
}

# wait_for_image NAME ID
wait_for_image() {
  local end=$((SECONDS + ${PATIENCE:-300})) socket=unix:///run/k3s/containerd/containerd.sock said
  until said=$(crictl --runtime-endpoint "$socket" --image-endpoint "$socket" inspecti --output json "$1" 2>&1) && [[ $said = *"\"$2\""* ]]; do
    if [ "$SECONDS" -ge "$end" ]; then
      printf '%s\n' "$said" "error: k3s has not imported $1 with the id $2" \
        "hint: \`journalctl --unit k3s --grep import\` says why; a full disk is a common cause" >&2
      exit 1
    fi
    sleep 2
  done
}

# deploy NAMESPACE NAME MANIFEST
deploy() {
  local id
  on_control_planes <<<"$3" | with_common_tag | apply -
  # An upgrade keeps the tag. The id of each node's image is in the pod template, so that a new one restarts the pod.
  id=sha256:$(jq --raw-output '.[0].Config | rtrimstr(".json")' <<<"$archive")
  wait_for_image "$(jq --raw-output '.[0].RepoTags[-1]' <<<"$archive")" "$id"
  kubectl patch deployment "$2" --namespace "$1" --type merge \
    --patch "$(jq --null-input --arg key "image.society.zeta.io/$NODE" --arg id "$id" '.spec.template.metadata.annotations[$key] = $id')" >&2
}

leave_foreign society-system "$name"
# The controller gets its rights only after the fence that limits them.
for file in "$MANIFESTS"/{namespace,fence}.yaml; do
  [ ! -e "$file" ] || apply "$file"
done
apply "$MANIFESTS/rbac.yaml"
if [ -e "$MANIFESTS/daemonset.yaml" ]; then
  apply "$MANIFESTS/store.yaml"
  kubectl create --dry-run=client --output json --filename "$MANIFESTS/daemonset.yaml" | with_common_tag | apply -
fi
manifest=$(kubectl create --dry-run=client --output json --filename "$MANIFESTS/deployment.yaml")
deploy society-system "$name" "$manifest"
