# `nix run .#sandbox`.
{
  bash,
  coreutils,
  flock,
  hatrack,
  hatrack-operator,
  jq,
  k3d,
  k3s,
  kubectl,
  lib,
  openssl,
  python3,
  writeShellApplication,
}:
writeShellApplication {
  name = "hatrack-sandbox";
  runtimeInputs = [
    bash
    coreutils
    flock
    hatrack
    hatrack-operator
    jq
    k3d
    kubectl
    openssl
    python3
  ];
  runtimeEnv = {
    FIXTURES = "${../tests/fixtures}";
    K3S_VERSION = k3s.version;
    OPERATOR_ACCESS = "${./operator-access.sh}";
  };
  text = builtins.readFile ./sandbox.sh;
  meta = {
    description = "Runs a cluster with simulated machines on this computer";
    license = lib.licenses.asl20;
  };
}
