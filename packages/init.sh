#!/usr/bin/env bash
# Creates the keys and secrets of a cluster, encrypted for those who may read them. It keeps existing ones: run it again after you add a
# host or a person.
set -euo pipefail

usage() {
  cat <<'USAGE'
Usage: nix run .#init -- [--trust-domain NAME]

Creates the keys and secrets of the cluster in the current folder, encrypted for those who may read them, and the limits of hats. It keeps
existing ones: run it again after you add a host or a person.

  --trust-domain NAME    NAME in the SPIFFE ids of the cluster, spiffe://NAME/... [default: the name of the folder]
USAGE
}

say() { printf '%s\n' "$*" >&2; }

fail() {
  say "error: $1"
  say "hint: $2"
  exit 2
}

domain=$(basename "$PWD" | tr '[:upper:]' '[:lower:]' | tr --complement --delete 'a-z0-9._\n-')
case $#,${1-} in
0,) ;;
1,--help | 1,-h) usage && exit 0 ;;
2,--trust-domain) domain=$2 ;;
*) fail "the only option is --trust-domain NAME" "see \`nix run .#init -- --help\`" ;;
esac
[[ $domain =~ ^[a-z0-9._-]+$ ]] ||
  fail "\`$domain\` cannot be a trust domain" "use lower-case letters, digits, dots and dashes: --trust-domain home.example"

[ -d hosts ] || fail "there is no folder \`hosts\` here" "run this in the repository of your cluster; \`nix run .#new -- FOLDER\` in a clone of hatrack creates one"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Kubernetes drops unknown keys silently, so a misspelt limit would have no effect.
judge_policy() {
  local folder=$work/cluster
  mkdir -p "$folder/hatpolicies"
  cp k8s/hats/policy.yaml "$folder/hatpolicies/default.yaml"
  if ! hatrack hats --cluster "$folder" >/dev/null 2>"$work/said"; then
    sed "s#$folder/hatpolicies/default.yaml#k8s/hats/policy.yaml#" "$work/said" >&2
    exit 2
  fi
}
[ ! -f k8s/hats/policy.yaml ] || judge_policy

if [ $# -gt 0 ] && [ -f k8s/hats/policy.yaml ] && ! grep --quiet --line-regexp "  trustDomain: $domain" k8s/hats/policy.yaml; then
  fail "k8s/hats/policy.yaml exists, and its trust domain is not $domain" "change it there, before the first hat is worn: it is part of every identity"
fi

# The user may have enabled these features only on the command line.
export NIX_CONFIG=${NIX_CONFIG-}$'\n''extra-experimental-features = nix-command flakes'

# The configuration of each host says which secrets it reads, and from which file: {"gpu-1": {"file": ".../secrets.yaml", "names": [...]}}
hosts=$(nix eval --json .#nixosConfigurations --apply 'builtins.mapAttrs (_: host:
  with host.lazyConfig or host.config; hatrack.secrets.reads // {
    monitoring = hatrack.monitoring.secrets or { };
    proposedSigner = hatrack.ops.proposedSigner or null;
  })') ||
  fail "a host of the flake does not evaluate, so its secrets are unknown" \
    "correct the error above, or remove the host from flake.nix until it is complete; \`git add\` new files. Nothing was written"
mapfile -t names < <(jq --raw-output 'keys[]' <<<"$hosts")
[ ${#names[@]} -gt 0 ] || fail "flake.nix has no hosts" "describe your machines there first; nothing was written"

# hosts/owners.pub has the public keys of the administrators, one on each line. `#` starts a comment.
read_owners() {
  local line number=0
  recipients=()
  while IFS= read -r line || [ -n "$line" ]; do
    number=$((number + 1))
    line=${line%%#*}
    line=${line//[[:space:]]/}
    [ -n "$line" ] || continue
    if [[ $line != age1* ]] || ! age --encrypt --recipient "$line" </dev/null >/dev/null 2>&1; then
      fail "line $number of hosts/owners.pub, ${line:0:16}…, is not a public age key" \
        "write a complete key, as \`age-keygen -y\` prints it (age1…), or start the comment with #; nothing was written"
    fi
    recipients+=("$line")
  done <hosts/owners.pub
}
[ ! -f hosts/owners.pub ] || read_owners

# With these, sops would encrypt for further recipients, or by the rules of another project.
unset SOPS_CONFIG SOPS_AZURE_KEYVAULT_URLS SOPS_GCP_KMS_IDS SOPS_HUAWEICLOUD_KMS_IDS SOPS_KMS_ARN SOPS_PGP_FP SOPS_VAULT_URIS

# encrypt FILE RECIPIENTS TYPE [TYPE-OF-FILE]: encrypts its standard input as FILE.
encrypt() {
  cat >"$work/plain"
  # sops gets a file outside the repository and no configuration, so that no .sops.yaml selects other recipients.
  sops --config /dev/null encrypt --age "$2" --input-type "$3" --output-type "${4:-$3}" "$work/plain" >"$work/encrypted"
  cp "$work/encrypted" "$1"
  rm "$work/plain"
}

# .sops.yaml may have the conflict of a merge until it is written again below. sops quotes a value that it cannot decrypt.
# The statuses are those of its cmd/sops/codes.
decrypt() {
  sops --config /dev/null decrypt --output-type json "$1" 2>/dev/null || case $? in
  25 | 51) fail "$1 was changed without sops" "take that change back, and make it with \`sops edit $1\`" ;;
  128) fail "none of your keys opens $1" "an administrator who can read it must run \`nix run .#init\` with your key in hosts/owners.pub" ;;
  *) fail "sops cannot decrypt $1" "\`sops decrypt $1\` says why" ;;
  esac
}

# Encrypts an existing file for its current readers in .sops.yaml. If they have changed, the file gets a new data key: former readers know
# the old one, and could decrypt later secrets with it. Both steps work on a copy, because a later run would not notice that the second is
# missing.
share() {
  install -D "$1" "$work/copy/$1"
  cp .sops.yaml "$work/copy/"
  if ! (cd "$work/copy" && sops updatekeys --yes "$1" && { cmp "$OLDPWD/$1" "$1" || sops rotate --in-place "$1"; }) >"$work/said" 2>&1; then
    cat "$work/said" >&2
    fail "cannot encrypt $1 for its current readers" "correct the error above, then run this again"
  fi
  cmp --silent "$work/copy/$1" "$1" || cp "$work/copy/$1" "$1"
}

# sops decides, because it tries each key of the file, and also those of SOPS_AGE_KEY, of SOPS_AGE_KEY_CMD and of plugins.
is_owner() {
  owners=$(IFS=, && echo "${recipients[*]}")
  [ -n "$owners" ] && encrypt "$work/probe.json" "$owners" json <<<'{"a": "b"}' && sops --config /dev/null decrypt "$work/probe.json" >/dev/null 2>&1
}

owner_key=${SOPS_AGE_KEY_FILE:-${XDG_CONFIG_HOME:-$HOME/.config}/sops/age/keys.txt}
export SOPS_AGE_KEY_FILE=$owner_key
if [ ! -f hosts/owners.pub ] || ! is_owner; then
  if [ ! -f "$owner_key" ]; then
    mkdir -p "$(dirname "$owner_key")"
    (umask 077 && age-keygen --output "$owner_key" 2>/dev/null)
    say "created your own key, $owner_key: keep a copy of it on another machine, because without it the secrets are lost"
  fi
  owner=$(age-keygen -y "$owner_key" | sed -n 1p) ||
    fail "age-keygen cannot tell the public key of $owner_key" "write your public key (age1…) into hosts/owners.pub; the key of a plugin also needs that plugin in the PATH"
  [ ! -f hosts/owners.pub ] ||
    fail "your key $owner is not in hosts/owners.pub, so you cannot read the secrets" "copy your old key back to $owner_key, or ask an administrator to add this key to hosts/owners.pub and to run \`nix run .#init\` (docs/day-2.md of hatrack, \"Add a person\")"
  echo "$owner" >hosts/owners.pub
  owners=$owner
fi
[ -f "$owner_key" ] || owner_key="your age key"
# Before anything is written.
[ ! -f hosts/secrets.yaml ] || decrypt hosts/secrets.yaml >/dev/null

# The copy of a host's folder has its key, with which each of the two could read the secrets of the other.
declare -A host_with lost
for name in "${names[@]}"; do
  if [ -s "hosts/$name/host.pub" ]; then
    key=$(tr --delete '[:space:]' <"hosts/$name/host.pub")
  elif [ -f "hosts/$name/host.age" ]; then
    # A new key would lock an installed machine out of its secrets.
    decrypt "hosts/$name/host.age" >"$work/host"
    key=$(jq --raw-output .data "$work/host" | age-keygen -y)
    lost[$name]=$key
  else
    continue
  fi
  [ -z "${host_with[$key]-}" ] ||
    fail "hosts/${host_with[$key]} and hosts/$name have the same key, so each could read the secrets of the other" \
      "in the folder that is the copy, delete host.age, host.pub, secrets.yaml, keeper.pub, mesh.pub and facter.json, and run this again; if that machine is installed, install it again. Nothing was written"
  host_with[$key]=$name
done

# Prints which file a host reads its secrets from: own, shared (in clusters of the first releases) or other.
file_of() {
  case $(jq --raw-output --arg name "$1" '.[$name].file // ""' <<<"$hosts") in
  */hosts/"$1"/secrets.yaml) echo own ;;
  */hosts/secrets.yaml) echo shared ;;
  *) echo other ;;
  esac
}

reads_nothing() { jq --exit-status --arg name "$1" '.[$name].names == []' <<<"$hosts" >/dev/null; }

has_keeper() { jq --exit-status --arg name "$1" '.[$name].names | index(["keeper-key"])' <<<"$hosts" >/dev/null; }

# keeper_key HOST: adds a key to the secrets in $work/new, unless the host has both halves of one. To remove keeper.pub rotates the key.
keeper_key() {
  local public=hosts/$1/keeper.pub
  (umask 077 && jq --raw-output '."keeper-key" // ""' "$work/new" >"$work/keeper")
  if [ -f "$public" ] && ssh-keygen -y -f "$work/keeper" >"$work/public" 2>/dev/null &&
    grep --quiet --fixed-strings "$(cut --delimiter ' ' --fields 2 "$work/public")" "$public"; then return; fi
  rm "$work/keeper"
  ssh-keygen -q -t ed25519 -N '' -C "keeper-$1" -f "$work/keeper"
  jq --rawfile key "$work/keeper" '."keeper-key" = $key' "$work/new" >"$work/with-key"
  mv "$work/with-key" "$work/new"
  mv "$work/keeper.pub" "$public"
  say "created $public and its private key"
}

has_radio() { jq --exit-status --arg name "$1" '.[$name].names | index(["mesh-identity"])' <<<"$hosts" >/dev/null; }

# public_half ALGORITHM KEY: both in hexadecimal. The algorithm is the last byte of its OID in RFC 8410, which also has the prefix.
public_half() {
  basenc --decode --base16 <<<"302E020100300506032B65${1}04220420${2^^}" | openssl pkey -inform DER -pubout -outform DER |
    tail --bytes 32 | od --address-radix n --format x1 | tr --delete ' \n'
}

# An identity of Reticulum is a key of X25519 and one of Ed25519.
mesh_public_key() { public_half 6E "${1:0:64}" && public_half 70 "${1:64}" && echo; }

# mesh_identity HOST: adds an identity to the secrets in $work/new unless they have one, and writes its public half. Unlike a keeper's key,
# it outlasts the loss of that file: a new one would have to be carried to the machine.
mesh_identity() {
  local identity public=hosts/$1/mesh.pub
  identity=$(jq --raw-output '."mesh-identity" // ""' "$work/new")
  if [ -z "$identity" ]; then
    identity=$(random_token && random_token)
    printf %s "$identity" | jq --rawfile value /dev/stdin '."mesh-identity" = $value' "$work/new" >"$work/with-key"
    mv "$work/with-key" "$work/new"
    say "created $public and its private key"
  fi
  [[ $identity =~ ^[0-9a-f]{128}$ ]] ||
    fail "mesh-identity of $1 is not 128 hexadecimal digits" "remove it with \`sops edit hosts/$1/secrets.yaml\`, and run this again"
  mesh_public_key "$identity" >"$work/public"
  cmp --silent "$work/public" "$public" || cp "$work/public" "$public"
}

# Prints the secrets of monitoring that a host reads from sops: the name, and what the owner must enter, unless this script makes it.
monitoring_secrets() {
  jq --raw-output --arg name "$1" '.[$name].monitoring // {} | to_entries[] | select(.value.file == null) | "\(.key) \(.value.asked // "")"' <<<"$hosts"
}

for name in "${names[@]}"; do
  [[ -z $(monitoring_secrets "$name") || $(file_of "$name") = own ]] ||
    fail "$name monitors the cluster, with secrets that no other host may read" \
      "set its hatrack.secrets.file to hosts/$name/secrets.yaml, or name a file for each secret in the options of hatrack.monitoring"
  ! has_keeper "$name" || [ "$(file_of "$name")" = own ] ||
    fail "$name has a keeper, whose key no other host may read" "set its hatrack.secrets.file to hosts/$name/secrets.yaml, or set hatrack.ops.keeper.keyFile"
  ! has_radio "$name" || [ "$(file_of "$name")" = own ] ||
    fail "$name has a radio, whose identity no other host may read" "set its hatrack.secrets.file to hosts/$name/secrets.yaml, or set hatrack.mesh.identityFile"
done

random_token() { head --bytes 32 /dev/urandom | od --address-radix n --format x1 | tr --delete ' \n'; }

# complete_monitoring HOST: adds the secrets of Grafana to $work/new. Only another service can issue the other ones.
complete_monitoring() {
  local secret asked
  while read -r secret asked; do
    if [ -n "$asked" ] || jq --exit-status --arg secret "$secret" '(.[$secret] // "") != ""' "$work/new" >/dev/null; then continue; fi
    random_token | jq --arg secret "$secret" --rawfile value /dev/stdin '.[$secret] = $value' "$work/new" >"$work/with-secret"
    mv "$work/with-secret" "$work/new"
  done < <(monitoring_secrets "$1")
}

# note_missing HOST FILE SECRETS: lists what the owner has yet to enter into FILE, whose content is in the file SECRETS.
note_missing() {
  jq --raw-output --arg name "$1" --arg file "$2" --slurpfile secrets "$3" '
    [.[$name].entered // {} | to_entries[] | (.key / "/") as $path | select((($secrets[0] | getpath($path))? // "") == "")]
    | select(. != [])
    | "warning: \($name) lacks these secrets; add each with its value, with `sops edit \($file)`:", (.[] | "  \(.key): \(.value)")
    ' <<<"$hosts" >>"$work/missing"
}

# A host gets its key before it is installed, because its secrets are encrypted for that key. The installer copies the key to the machine.
readers=()
for name in "${names[@]}"; do
  folder=hosts/$name
  mkdir -p "$folder"
  if [ -n "${lost[$name]-}" ]; then
    echo "${lost[$name]}" >"$folder/host.pub"
    say "restored $folder/host.pub from host.age"
  elif [ ! -f "$folder/host.pub" ]; then
    age-keygen --output "$work/key" 2>/dev/null
    encrypt "$folder/host.age" "$owners" binary <"$work/key"
    age-keygen -y "$work/key" >"$folder/host.pub"
    rm "$work/key"
    say "created $folder/host.age"
  fi
  if [ "$(file_of "$name")" = shared ] && ! reads_nothing "$name"; then readers+=("$name"); fi
done

# Only administrators can read hosts/secrets.yaml. Each host has a file of its own with the secrets that it needs.
everything_for=$owners$(for name in "${readers[@]}"; do printf ',%s' "$(cat "hosts/$name/host.pub")"; done)
{
  # This line never changes, so that `nix run .#init` changes nothing in existing repositories.
  echo "# Who reads which secret; made by \`nix run .#init\`."
  echo "creation_rules:"
  echo "  - path_regex: ^hosts/[^/]+/host\\.age\$"
  echo "    age: $owners"
  echo "  - path_regex: ^hosts/secrets\\.yaml\$"
  echo "    age: $everything_for"
  for public in hosts/*/host.pub; do
    folder=${public%/host.pub}
    echo "  - path_regex: ^$folder/secrets\\.yaml\$"
    echo "    age: $owners,$(cat "$public")"
  done
} >.sops.yaml

if [ ! -f hosts/secrets.yaml ]; then
  openssl genpkey -algorithm RSA -pkeyopt rsa_keygen_bits:2048 -out "$work/adb" 2>/dev/null
  random_token >"$work/token"
  random_token >"$work/agent-token"
  # If only this file was lost, the hosts still have the cluster's secrets in their own files.
  for name in "${names[@]}"; do
    if [ "$(file_of "$name")" = own ] && [ -f "hosts/$name/secrets.yaml" ]; then decrypt "hosts/$name/secrets.yaml" >>"$work/found"; fi
  done
  touch "$work/found"
  jq --slurp --rawfile token "$work/token" --rawfile agent "$work/agent-token" --rawfile adb "$work/adb" '
    {"k3s-token": $token, "k3s-agent-token": $agent, "adb-key": $adb} as $made
    | (add // {} | with_entries(select(.key | in($made) or . == "mesh-passphrase"))) as $found
    | ($made | if $found | has("k3s-token") then del(."k3s-agent-token") else . end) + $found
    ' "$work/found" | encrypt hosts/secrets.yaml "$everything_for" json yaml
  say "created hosts/secrets.yaml with the two join tokens and the adb key that phones will trust; no host can read this file"
fi
decrypt hosts/secrets.yaml >"$work/all"
# An existing cluster uses one token for servers and agents. Rotating it takes more than a new file (docs/day-2.md of hatrack).
if jq --exit-status 'has("k3s-token") and (has("k3s-agent-token") | not)' "$work/all" >/dev/null; then
  # Other users can read arguments.
  jq '."k3s-token"' "$work/all" | sops set --value-stdin hosts/secrets.yaml '["k3s-agent-token"]'
  decrypt hosts/secrets.yaml >"$work/all"
  say "added k3s-agent-token to hosts/secrets.yaml; it is the same as k3s-token until you rotate it"
fi
if jq --exit-status --argjson hosts "$hosts" 'any($hosts[].names[]; . == "mesh-passphrase") and (has("mesh-passphrase") | not)' "$work/all" >/dev/null; then
  random_token | jq --raw-input . | sops set --value-stdin hosts/secrets.yaml '["mesh-passphrase"]'
  decrypt hosts/secrets.yaml >"$work/all"
  say "added mesh-passphrase to hosts/secrets.yaml"
fi

# The file of a host has the secrets of hosts/secrets.yaml that it needs, and its own, such as an enrollment token.
for name in "${names[@]}"; do
  [ "$(file_of "$name")" != shared ] || note_missing "$name" hosts/secrets.yaml "$work/all"
  [ "$(file_of "$name")" = own ] || continue
  file=hosts/$name/secrets.yaml
  if [ -f "$file" ]; then decrypt "$file" >"$work/own"; else echo '{}' >"$work/own"; fi
  jq --slurp --argjson hosts "$hosts" --arg name "$name" '
    (.[0] | with_entries(select(.key | startswith("enrollment-") | not))) as $all | .[1] as $own
    | ($own | with_entries(select(.key as $key | $all | has($key) | not)))
      + ($all | with_entries(select(.key as $key | $hosts[$name].names | index([$key]))))
    ' "$work/all" "$work/own" >"$work/new"
  if has_keeper "$name"; then keeper_key "$name"; fi
  if has_radio "$name"; then mesh_identity "$name"; fi
  complete_monitoring "$name"
  note_missing "$name" "$file" "$work/new"
  # A host without secrets gets its file too, for a token that `sops set` adds later.
  if [ -f "$file" ] && jq --slurp --exit-status '.[0] == .[1]' "$work/own" "$work/new" >/dev/null; then continue; fi
  encrypt "$file" "$owners,$(cat "hosts/$name/host.pub")" json yaml <"$work/new"
  say "wrote $file: $(jq --raw-output 'if . == {} then "no secrets" else keys | join(", ") end' "$work/new")"
done

for file in hosts/secrets.yaml hosts/*/host.age hosts/*/secrets.yaml; do
  [ ! -f "$file" ] || share "$file"
done

# The limits of hats. People get their identities here too; those of service accounts follow from their names.
if [ ! -f k8s/hats/policy.yaml ]; then
  mkdir -p k8s/hats
  cat >k8s/hats/policy.yaml <<POLICY
# The limits of this cluster. Missing ones have defaults: kubectl explain hatpolicy.spec
apiVersion: society.zeta.io/v1alpha1
kind: HatPolicy
metadata:
  name: default
spec:
  trustDomain: $domain
POLICY
  say "created k8s/hats/policy.yaml with the trust domain $domain: it is part of every identity, so change it now or never"
fi

for public in hosts/*/host.pub; do
  name=$(basename "$(dirname "$public")")
  [[ " ${names[*]} " = *" $name "* ]] ||
    say "hosts/$name belongs to no host in flake.nix: \`git add\` new files; if the machine is gone, remove the folder and rotate the secrets that it could read"
done
if [ ${#readers[@]} -gt 0 ]; then
  say "warning: ${readers[*]} can read all of hosts/secrets.yaml, including the join token of servers"
  # shellcheck disable=SC2016 # it is Nix
  say 'hint: set hatrack.secrets.file = ./${config.networking.hostName}/secrets.yaml in hosts/cluster.nix, run this again, switch all hosts, and rotate the join tokens'
fi
jq --raw-output 'to_entries[] | select(.value.proposedSigner)
  | "no person can sign orders for \(.key); to become its first signer, add to its configuration:\n  \(.value.proposedSigner)"' <<<"$hosts" >&2
jq --raw-output '.[].undeclared[]? | "warning: \(.)"' <<<"$hosts" >&2
[ ! -f "$work/missing" ] || cat "$work/missing" >&2
# `add` does these things, or says them when it is done.
[ -z "${HATRACK_ADDING-}" ] || exit 0
say "a machine that is not a member of Kubernetes gets its enrollment token from \`nix run .#install\`, once the founder runs"
say "commit the new files: all secrets in them are encrypted"
say "keep safe: $owner_key, without which neither the secrets nor the backups of \`nix run .#backup\` can be read"
