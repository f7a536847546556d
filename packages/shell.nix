# The shell for the development of hatrack, with the tools of `make test`.
{
  age,
  cargo,
  clippy,
  go,
  hatrack,
  hatrack-init,
  kubectl,
  lib,
  mkShell,
  nixos-anywhere,
  rust-analyzer,
  rustc,
  rustfmt,
  shellcheck,
  sops,
  stdenv,
}:
mkShell {
  packages = [
    age
    cargo
    clippy
    go
    hatrack
    kubectl
    rust-analyzer
    rustc
    rustfmt
    shellcheck
    sops
  ]
  ++ lib.optionals stdenv.hostPlatform.isLinux [
    hatrack-init
    nixos-anywhere
  ];
}
