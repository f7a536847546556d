# What the flake says about the host, and its build.
# shellcheck shell=bash disable=SC2034,SC2154 # the parts of install.sh share their variables

# Prints the host's folder in the flake, or nothing if the flake is not a local folder.
find_host_folder() {
  local root=${flake%%\?*}
  case $root in
  path:* | git+file:*)
    root=${root#*:}
    root=${root#//}
    ;;
  . | .. | ./* | ../* | /*) ;;
  *) return ;;
  esac
  [[ ! $flake =~ [?\&]dir=([^\&]*) ]] || root+=/${BASH_REMATCH[1]}
  root=$(realpath --canonicalize-missing "$root")
  # Like Nix, search the parent folders for the flake.
  local above=$root
  until [ -z "$above" ] || [ -e "$above/flake.nix" ]; do above=${above%/*}; done
  root=${above:-$root}
  if [ "$root" -ef . ]; then
    echo "hosts/$name"
  else
    echo "$root/hosts/$name"
  fi
}

# Puts hatrack.installation into $facts as lines of KEY=VALUE. A list repeats its key, and what is null or false has no line.
read_facts() {
  facts=$(nix eval --json "$flake#nixosConfigurations.$name.config.hatrack.installation") ||
    fail "the flake has no host $name, or the host does not evaluate" "correct the error above; flake.nix lists the hosts, and \`nix run .#check\` checks all of them"
  facts=$(jq --raw-output '
    .labels |= (. // {} | to_entries | map("\(.key) \(.value[])"))
    | .network.dhcpByInterface |= (. // {} | to_entries | map("\(.key) \(.value)"))
    | .network.static |= (. // [] | map("\(.interface) \(.address) \(.prefixLength) \(.gateway // "-")"))
    | .network.virtual |= (. // {} | to_entries | map([.key, .value.kind] + .value.ports | join(" ")))
    | .otherServers |= (. // {} | to_entries | map(select(.value) | "\(.key) \(.value)"))
    | .sshPorts //= [22]
    | paths(scalars) as $path | "\($path | map(strings) | join("."))=\(getpath($path))"' <<<"$facts")
  mapfile -t disks < <(fact disks)
}

fact() { sed -n "s/^$1=//p" <<<"$facts"; }

# has_fact KEY VALUE
has_fact() { [[ $'\n'$facts$'\n' = *$'\n'"$1=$2"$'\n'* ]]; }

build() {
  local attribute=$flake#nixosConfigurations.$name.config.system.build
  require_builder toplevel
  # Nix reaches builders and inputs without the wrapper of ssh, which is for the machine.
  local PATH=$user_path
  if [ "$dry_run" = yes ]; then
    run nix build --no-link --print-out-paths "$attribute.diskoScript" "$attribute.toplevel"
    nix eval --raw "$attribute.toplevel.drvPath" >/dev/null || fail "$name does not build" "correct the error above; $outcome"
    disko_script=DISKO-SCRIPT toplevel=TOPLEVEL
    return
  fi
  # One evaluation serves both. Nix prints the paths in this order.
  local built
  built=$(nix build --no-link --print-out-paths "$attribute.diskoScript" "$attribute.toplevel") ||
    fail "$name does not build" "correct the error above; $outcome"
  { read -r disko_script && read -r toplevel; } <<<"$built" ||
    fail "Nix has not printed the two paths that it has built for $name" "check that \`nix build --print-out-paths\` works; $outcome"
}
