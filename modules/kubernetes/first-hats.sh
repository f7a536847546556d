#!/usr/bin/env bash
# Creates the limits and the first hats of a cluster, each only once. They then belong to people: changes and deletions in the cluster
# stay. If the file of the limits changes later, only the fields that changed there are updated in the cluster. A field that has left
# the file is removed only if it still has the value of the file. `identities` goes in any case, because it gives rights.
#
#   KUBECONFIG   kubeconfig of the administrator
#   POLICY       manifest of the HatPolicy [default: only the hats are created]
#   HATS         folder with a manifest for each first hat
set -euo pipefail

readonly namespace=society-system memory=hatrack-given

# Prints a manifest as JSON, without the status.
read_manifest() { kubectl create --dry-run=client --output json --filename "$1" | jq 'del(.status)'; }

# is_there KIND NAME: ends the script if the API server does not answer.
is_there() {
  local found
  found=$(kubectl get "$1.society.zeta.io" "$2" --ignore-not-found --output name) || exit 1
  [ -n "$found" ]
}

# recall KEY: prints what this script created before, or nothing.
recall() {
  local all
  all=$(kubectl get configmap "$memory" --namespace "$namespace" --ignore-not-found --output json) || exit 1
  jq --raw-output --arg key "$1" '.data[$key] // empty' <<<"${all:-null}"
}

# remember KEY JSON
remember() {
  jq --null-input --arg key "$1" --arg given "$2" --arg name "$memory" --arg namespace "$namespace" \
    '{apiVersion: "v1", kind: "ConfigMap", metadata: {$name, $namespace}, data: {($key): $given}}' |
    kubectl apply --server-side --force-conflicts --field-manager "hatrack-given-${1//./-}" --filename - >/dev/null
}

# checksum_by_k3s ADDON: prints the checksum of the file that k3s applied under this name. Before this script existed, k3s applied these
# files at each start.
checksum_by_k3s() {
  kubectl get addons.k3s.cattle.io "$1" --namespace kube-system --ignore-not-found --output 'jsonpath={.spec.checksum}'
}

# Only the name of a hat is remembered, because hatrack never changes the hats that it created.
give_hat() {
  local manifest name given applied
  manifest=$(read_manifest "$1")
  name=$(jq --raw-output .metadata.name <<<"$manifest")
  given=$(recall "hat.$name")
  [ -z "$given" ] || return 0
  applied=$(checksum_by_k3s "hatrack-6-$name")
  [ -n "$applied" ] || is_there hat "$name" || kubectl create --filename - <<<"$manifest" >&2
  remember "hat.$name" given
}

# difference OLD NEW LIVE: prints the JSON merge patch (RFC 7386) from OLD to NEW, without the removal of single values that differ in LIVE.
difference() {
  jq --null-input --compact-output --argjson old "$1" --argjson new "$2" --slurpfile live <(printf %s "$3") '
    def patch($old; $new; $live):
      reduce ($old + $new | keys[]) as $key ({};
        [$old[$key], $new[$key], $live[$key]] as [$o, $n, $l] |
        if $o == $n then .
        elif $n == null and ($o == $l or ($o | type) == "array") then .[$key] = null
        elif ([$o, $l] | all(type == "object")) and ($n == null or ($n | type) == "object") then
          patch($o; $n // {}; $l) as $inner | if $inner == {} then . else .[$key] = $inner end
        elif $n == null then .
        elif ([$o, $n] | all(type == "object")) then .[$key] = patch($o; $n; {})
        else .[$key] = $n end);
    patch($old; $new; $live[0])'
}

# Without the limits, every binding is refused, so they are created again if they are missing. An admission policy prevents their deletion.
give_policy() {
  local manifest name given applied live changes
  manifest=$(read_manifest "$POLICY")
  name=$(jq --raw-output .metadata.name <<<"$manifest")
  given=$(recall "hatpolicy.$name")
  if ! is_there hatpolicy "$name"; then
    kubectl create --filename - <<<"$manifest" >&2
    given=$manifest
  elif [ -z "$given" ]; then
    given=$manifest
    applied=$(checksum_by_k3s hatrack-3-policy)
    # If k3s applied another file, its content is unknown: apply the whole new file, as k3s would.
    [ -z "$applied" ] || [ "$applied" = "$(sha256sum "$POLICY" | cut --delimiter ' ' --fields 1)" ] || given='{}'
  fi
  live=$(kubectl get hatpolicies.society.zeta.io "$name" --output json)
  changes=$(difference "$given" "$manifest" "$live")
  [ "$changes" = '{}' ] || kubectl patch hatpolicies.society.zeta.io "$name" --type merge --patch "$changes" >&2
  remember "hatpolicy.$name" "$manifest"
}

[ -z "${POLICY-}" ] || give_policy
for file in "$HATS"/*.yaml; do give_hat "$file"; done
