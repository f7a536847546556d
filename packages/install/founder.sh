# A founder with empty disks founds a new cluster. Beside the servers of the old one, that makes two.
# shellcheck shell=bash disable=SC2034,SC2154 # the parts of install.sh share their variables

founds_a_cluster() { [[ $(fact founds) = true && $for_restore = no ]]; }

# listens ADDRESS TARGET: whether the port of k3s answers there. The machine asks too, because this computer may be behind a jump host.
listens() {
  local probe=": <>/dev/tcp/$1/6443"
  timeout 5 "$BASH" -c "$probe" 2>/dev/null ||
    timeout --foreground 60 ssh -n "${ssh_options[@]}" "$2" "timeout 5 bash -c ${probe@Q}" 2>/dev/null
}

ways_for_founder() {
  problems+=(
    "to keep that cluster, make another server the founder first (docs/day-2.md of hatrack, \"Lose the founder\")"
    "to bring the cluster back to a backup, add --for-restore, then run \`nix run .#restore\`"
    "$1"
  )
}

# refuse_living_servers TARGET
refuse_living_servers() {
  founds_a_cluster || return 0
  local problems=() server address
  while read -r server address; do
    ! listens "$address" "$1" || problems+=("the server $server answers at $address, port 6443")
  done < <(fact otherServers)
  [ ${#problems[@]} = 0 ] || ways_for_founder "to give that cluster up, run \`systemctl stop k3s\` on its servers, and add --new-cluster"
  refuse_problems "$name would found a second, empty cluster"
}

# Prints a file which shows that the cluster has been founded before: a backup, or a kubeconfig with the address of one of its servers.
sign_of_cluster() {
  local root=${host_folder%hosts/*} file api_name kubeconfigs
  for file in "$root"backups/*.tar.age; do
    [ ! -f "$file" ] || { echo "$file" && return; }
  done
  IFS=: read -r -a kubeconfigs <<<"${KUBECONFIG-}"
  for file in "${root}kubeconfig" "$root$ADMIN_KUBECONFIG" "${kubeconfigs[@]}" "$HOME/.kube/config"; do
    for api_name in $(fact apiNames); do
      ! grep --quiet --no-messages --fixed-strings "https://$(in_url "$api_name"):6443" "$file" || { echo "$file" && return; }
    done
  done
}

# judge_founding TARGET. A server that does not answer may be off, out of reach, or not installed yet.
judge_founding() {
  [[ $for_restore = no || $(fact serves) = true ]] ||
    fail "--for-restore is for servers, and $name is none" "install it after the restore, without this option; $outcome"
  founds_a_cluster || return 0
  refuse_living_servers "$1"
  [ "$new_cluster" = no ] || return 0
  local problems=() sign others
  sign=$(sign_of_cluster)
  others=$(fact otherServers | cut --delimiter ' ' --fields 1 | paste --serial --delimiters ' ')
  if [[ -n $sign && -n $others ]]; then
    problems=("$sign shows that the cluster has been founded before" "its other servers do not answer, but may only be off or out of reach: $others")
    ways_for_founder "if that cluster is gone, add --new-cluster"
    refuse_problems "$name might found a second, empty cluster"
  elif [ -n "$sign" ]; then
    say "warning: $name founds a new, empty cluster in place of that of $sign. To bring that one back, add --for-restore"
  elif [ -n "$others" ]; then
    say "$name founds a new cluster. Do not go on if one of these is a server already, and only off or out of reach: $others"
  fi
}

# The new system starts with the file by which a restore keeps k3s stopped.
collect_hold() { [ "$for_restore" = no ] || run "$BASH" "$HATRACK_LIBEXEC/datastore/server.sh" place_hold "$files"; }
