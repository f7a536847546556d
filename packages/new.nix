# `nix run .#new`.
{
  coreutils,
  gitMinimal,
  gnugrep,
  gnused,
  jq,
  lib,
  nix,
  writeShellApplication,
}:
writeShellApplication {
  name = "hatrack-new";
  runtimeInputs = [
    coreutils
    gitMinimal
    gnugrep
    gnused
    jq
    nix
  ];
  text = builtins.readFile ./new.sh;
  meta = {
    description = "Creates the repository of a cluster";
    license = lib.licenses.asl20;
  };
}
