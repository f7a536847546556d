# The shell of a cluster's repository.
{
  age,
  hatrack,
  hatrack-init,
  hatrack-install,
  jq,
  kubectl,
  lib,
  mkShellNoCC,
  nixos-rebuild-ng,
  openssl,
  sops,
  stdenv,
  zstd,
}:
mkShellNoCC {
  packages = [
    age
    hatrack
    jq
    kubectl
    openssl
    sops
    zstd
  ]
  ++ lib.optionals stdenv.hostPlatform.isLinux [
    hatrack-init
    hatrack-install
    nixos-rebuild-ng
  ];
  shellHook = import ./own-access.nix;
}
