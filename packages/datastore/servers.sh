# The servers of the flake, and the way to them.
# shellcheck shell=bash disable=SC2034,SC2154 # the parts of backup.sh and restore.sh share their variables

# Sets $founder, $servers with the founder first, $agents for the other members of Kubernetes, and $address_of.
read_hosts() {
  local hosts name address role
  hosts=$(nix --extra-experimental-features 'nix-command flakes' eval --json --no-write-lock-file --no-warn-dirty "$flake#nixosConfigurations" \
    --apply 'builtins.mapAttrs (_: host: let config = host.lazyConfig or host.config; in
      if config.hatrack.k3s.enable or false then { inherit (config.hatrack.fleet) address founds name serves; } else null)') ||
    fail "cannot read the hosts of the flake" "run this in the repository of the cluster, or name it with --flake; \`git add\` new files"
  founder='' servers=() agents=()
  declare -gA address_of=()
  while read -r role name address; do
    address_of[$name]=$address
    case $role in
    founder) founder=$name servers=("$name" "${servers[@]}") ;;
    server) servers+=("$name") ;;
    agent) agents+=("$name") ;;
    esac
  done < <(jq --raw-output '.[] | values | "\(if .founds then "founder" elif .serves then "server" else "agent" end) \(.name) \(.address)"' <<<"$hosts")
  [ -n "$founder" ] || fail "the flake has no founder" "set hatrack.cluster.founder to a host of class control-plane"
}

# over_ssh SECONDS NAME COMMAND. The user's options come first, because ssh takes the first value of each.
over_ssh() {
  local options status=0
  read -r -a options <<<"${NIX_SSHOPTS-}"
  timeout --foreground "$1" ssh "${options[@]}" -o BatchMode=yes -o ConnectTimeout=20 -o ServerAliveInterval=10 -o ServerAliveCountMax=5 \
    "root@${address_of[$2]}" "$3" || status=$?
  [ $status != 124 ] || say "$2 has not finished within $1 seconds"
  return $status
}

# pipe_to NAME STEP [ARGUMENT...]: runs a step of server.sh there. The waits of a step end first, and say more.
pipe_to() {
  local word command=bash quote="'\\''"
  for word in -c "$(<"$HATRACK_LIBEXEC/datastore/server.sh")" server.sh "${@:2}"; do command+=" '${word//\'/"$quote"}'"; done
  over_ssh $((timeout_seconds + 120)) "$1" "$command"
}

on() { pipe_to "$@" </dev/null; }

# value KEY LINES: the lines are KEY=VALUE.
value() { sed -n "s/^$1=//p" <<<"$2"; }

# number KEY LINES: 0 if the value is no number. bash would run commands in other text that it calculates with.
number() { if [[ $(value "$1" "$2") =~ ^[1-9][0-9]{0,17}$ ]]; then echo "${BASH_REMATCH[0]}"; else echo 0; fi; }

declare -A looks=()

# look NAME: if it fails, the reason is in $reason.
look() {
  local said
  if said=$(on "$1" look 2>&1); then
    looks[$1]=$said
  else
    reason=$(tail -n 1 <<<"$said" | tr --delete '\r')
    return 1
  fi
  [ "$(seen "$1" name)" = "$1" ] || { reason="the machine there is $(seen "$1" name)" && return 1; }
}

# seen NAME KEY
seen() { value "$2" "${looks[$1]-}"; }
