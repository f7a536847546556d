# Shell commands that select the access which `nix run .#add` has written into the nearest flake, unless the user has set another.
''
  if [ -z "''${KUBECONFIG-}" ]; then
    hatrack_flake=$PWD
    until [ -z "$hatrack_flake" ] || [ -e "$hatrack_flake/flake.nix" ]; do hatrack_flake=''${hatrack_flake%/*}; done
    [ ! -f "$hatrack_flake/admin.kubeconfig" ] || export KUBECONFIG="$hatrack_flake/admin.kubeconfig"
    unset hatrack_flake
  fi
''
