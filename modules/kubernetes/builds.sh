#!/usr/bin/env bash
# Applies the component for `hatrack build`, and starts the build of the runner's image. Besides the variables of workloads.sh, it reads:
#
#   WORKLOADS       path of workloads.sh
#   FIRST_HATS      path of first-hats.sh
#   ADDRESS         cluster IP of the registry, which the hosts have in /etc/hosts
#   SIZE            size of its volume
#   STORAGE_CLASS   storage class of its volume
#   S3              `storageDriver` of zot, as JSON [default: the images are on the volume]
#   S3_KEYS         file with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY [default: the Secret stays as it is]
set -euo pipefail

# Applies the controller. It ends this script if that is somebody else's.
# shellcheck source=/dev/null # it is checked by itself
. "$WORKLOADS"

readonly namespace=society-registry
work=$(mktemp --directory)
trap 'rm -rf "$work"' EXIT

# field KIND NAME PATH: prints nothing if the object is missing.
field() { kubectl get "$1" "$2" --namespace "$namespace" --ignore-not-found --output "jsonpath={$3}"; }

# pick FILE CONDITION: prints the objects of a manifest that meet this condition of jq.
pick() { kubectl create --dry-run=client --validate=false --output json --filename "$MANIFESTS/$1" | jq "del(.status) | select($2)"; }

digest() { sha256sum | cut --characters 1-16; }

apply_keys() {
  local secret
  # kubectl's error would show the line.
  if ! secret=$(kubectl create secret generic s3 --namespace "$namespace" --from-env-file "$S3_KEYS" --dry-run=client --output json 2>/dev/null) ||
    ! jq --exit-status '[.data.AWS_ACCESS_KEY_ID, .data.AWS_SECRET_ACCESS_KEY] | all(length > 0)' <<<"$secret" >/dev/null; then
    printf '%s\n' "error: cannot read the keys of S3 from hatrack.society.builds.s3.credentialsFile" \
      "hint: write the lines AWS_ACCESS_KEY_ID=... and AWS_SECRET_ACCESS_KEY=... into it, without quotes" >&2
    exit 1
  fi
  apply - <<<"$secret"
}

apply_claim() {
  local claim
  claim=$(pick registry.yaml '.kind == "PersistentVolumeClaim"' |
    jq '.spec.resources.requests.storage = env.SIZE | .spec.storageClassName = env.STORAGE_CLASS')
  apply - <<<"$claim" && return
  [ -n "$(field persistentvolumeclaim registry .metadata.name)" ]
  echo "warning: the volume of the registry stays as it is: its class cannot change, it cannot shrink, and not each class lets it grow" >&2
}

apply_service() {
  local old
  old=$(field service registry .spec.clusterIP)
  # The address of a Service cannot change.
  [ "${old:-$ADDRESS}" = "$ADDRESS" ] || kubectl delete service registry --namespace "$namespace" --ignore-not-found >&2
  pick registry.yaml '.kind == "Service"' | jq '.spec.clusterIP = env.ADDRESS' | apply -
}

apply_registry() {
  local config keys settings manifest
  [ -z "${S3_KEYS-}" ] || apply_keys
  apply_claim
  apply_service
  # With S3, zot would need a database of its own to find duplicates.
  config=$(pick configmaps.yaml '.metadata.name == "registry"' | jq --argjson driver "${S3:-null}" '
    if $driver then .data["config.json"] |= (fromjson | .storage += {dedupe: false, storageDriver: $driver} | tojson) else . end')
  apply - <<<"$config"
  # zot reads both only at its start. A digest of the keys would help to guess them.
  keys=$(field secret s3 .metadata.resourceVersion)
  settings=$(jq .data <<<"$config" | digest)-${keys:-0}
  manifest=$(pick registry.yaml '.kind == "Deployment"' |
    jq --arg settings "$settings" '.spec.template.metadata.annotations["society.zeta.io/settings"] = $settings')
  deploy "$namespace" registry "$manifest"
}

give_hats() {
  pick golden.yaml '.kind == "Hat"' >"$work/golden.yaml"
  cp "$MANIFESTS/examples/builder.yaml" "$work"
  HATS=$work "$BASH" "$FIRST_HATS"
}

# All control planes choose the same name, so only one Job is created. The CronJob notes the name, because Jobs expire.
build_runner() {
  local job noted succeeded jobs
  job=golden-$(field configmap golden .data | digest)
  noted=$(field cronjob golden '.metadata.annotations.society\.zeta\.io/started')
  succeeded=$(field cronjob golden .status.lastSuccessfulTime)
  jobs=$(kubectl get jobs --namespace "$namespace" --output json |
    jq '[.items[] | select(any(.metadata.ownerReferences[]?; .name == "golden")) | {name: .metadata.name, is: [.status.conditions[]? | select(.status == "True").type]}]')
  any_job() { jq --exit-status --arg job "$job" "any($1)" <<<"$jobs" >/dev/null; }

  if [ "$noted" = "$job" ] && { [ -n "$succeeded" ] || any_job '.is | index("Failed") | not'; }; then return; fi
  # shellcheck disable=SC2016 # a variable of jq
  if any_job '.name == $job and any(.is[]; . == "Failed" or . == "Complete")'; then
    kubectl delete job "$job" --namespace "$namespace" --ignore-not-found >&2
  fi
  kubectl create job "$job" --from cronjob/golden --namespace "$namespace" >&2 || [ -n "$(field job "$job" .metadata.name)" ]
  kubectl annotate cronjob golden --namespace "$namespace" --overwrite "society.zeta.io/started=$job" >&2
}

leave_foreign "$namespace" registry
apply_registry
give_hats
pick configmaps.yaml '.metadata.name == "golden"' | apply -
pick golden.yaml '.kind != "Hat"' | with_common_tag | apply -
build_runner
