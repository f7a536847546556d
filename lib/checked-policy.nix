# Returns the HatPolicy manifest after `hatrack` has checked it: Kubernetes would drop an unknown key silently. A mistake is a build
# error with its line. In a cross build `hatrack` cannot run, and only `nix run .#init` finds the mistake.
{ pkgs }:
host: file:
if pkgs.stdenv.buildPlatform.canExecute pkgs.stdenv.hostPlatform then
  pkgs.runCommand "policy.yaml" { nativeBuildInputs = [ pkgs.hatrack ]; } ''
    install -D -m 644 ${file} k8s/hatpolicies/default.yaml
    hatrack hats --cluster k8s >/dev/null || {
      echo "hatrack.society.policy of ${host} is invalid: correct the file as described above" >&2
      exit 1
    }
    cp ${file} $out
  ''
else
  file
