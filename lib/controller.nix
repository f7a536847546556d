# The service with which a control plane applies a controller from the operator's image. Not a manifest of k3s, which would replace the
# controller of a cluster that has its own.
{
  config,
  lib,
  pkgs,
}:
# `environment` has the variables of the script that name the controller.
{
  description,
  environment,
  script ? ../modules/kubernetes/workloads.sh,
}:
let
  apply = pkgs.writeShellApplication {
    name = "hatrack-workloads";
    runtimeInputs = [
      pkgs.coreutils
      pkgs.cri-tools
      pkgs.gnutar
      pkgs.gzip
      pkgs.jq
      pkgs.kubectl
    ];
    text = builtins.readFile script;
  };
in
{
  inherit description;
  wantedBy = [ "multi-user.target" ];
  after = [ "k3s.service" ];
  environment = environment // {
    KUBECONFIG = "/etc/rancher/k3s/k3s.yaml";
    IMAGE = pkgs.hatrack-operator-image;
    NODE = config.hatrack.host.name;
  };
  unitConfig.StartLimitIntervalSec = 0;
  serviceConfig = import ./hardening.nix // {
    # A oneshot would hold up the boot and the switch until the image is imported.
    Type = "exec";
    # A switch restarts an active unit if the image has changed.
    RemainAfterExit = true;
    ExecStart = lib.getExe apply;
    # At the first boot, the namespace does not exist yet.
    Restart = "on-failure";
    RestartSec = 10;
    PrivateDevices = true;
    RestrictAddressFamilies = [
      "AF_INET"
      "AF_INET6"
      "AF_UNIX"
    ];
    UMask = "0077";
  };
}
