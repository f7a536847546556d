# `nix run .#init`.
{
  age,
  hatrack,
  jq,
  lib,
  nix,
  openssh,
  openssl,
  sops,
  writeShellApplication,
}:
writeShellApplication {
  name = "hatrack-init";
  runtimeInputs = [
    age
    hatrack
    jq
    nix
    openssh
    openssl
    sops
  ];
  text = builtins.readFile ./init.sh;
  meta = {
    description = "Creates the keys and secrets of a cluster";
    license = lib.licenses.asl20;
  };
}
