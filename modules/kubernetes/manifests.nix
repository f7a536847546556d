# Removes the links to manifests that the system no longer declares. NixOS only creates them. k3s applies such a manifest again at each
# start, and once the garbage collection has taken its target, the link keeps k3s from applying any other.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  inherit (config.services) k3s;
  folder = "/var/lib/rancher/k3s/server/manifests";

  # Those of society.nix have a prefix, and a rule of their own.
  ours = [
    "argocd-root.yaml"
    "argocd.yaml"
    "cilium.yaml"
    "longhorn.yaml"
    "nvidia-device-plugin.yaml"
  ];
  declared = lib.mapAttrsToList (_: manifest: manifest.target) (
    lib.filterAttrs (_: manifest: manifest.enable) (k3s.autoDeployCharts // k3s.manifests)
  );

  # A file that a person has put there may have one of these names.
  prune = pkgs.writeShellApplication {
    name = "hatrack-prune-manifests";
    runtimeInputs = [ pkgs.findutils ];
    text = ''
      [ -d ${folder} ] || exit 0
      find ${folder} -maxdepth 1 -lname '${builtins.storeDir}/*' \
        \( -xtype l ${
          lib.concatMapStrings (name: "-o -name ${name} ") (lib.subtractLists declared ours)
        }\) \
        -printf 'removing %p\n' -delete
    '';
  };
in
{
  _class = "nixos";

  config = lib.mkIf (config.hatrack.k3s.enable && config.hatrack.k3s.role == "server") {
    system.build.pruneManifests = prune;
    systemd.services.hatrack-prune-manifests = {
      description = "Removal of the manifests that k3s is no longer to apply";
      wantedBy = [ "multi-user.target" ];
      before = [ "k3s.service" ];
      # A switch restarts the unit when a manifest comes or goes.
      restartTriggers = declared;
      unitConfig.RequiresMountsFor = folder;
      serviceConfig = import ../../lib/hardening.nix // {
        Type = "oneshot";
        RemainAfterExit = true;
        ExecStart = lib.getExe prune;
        ReadWritePaths = "-${folder}";
        IPAddressDeny = "any";
        PrivateDevices = true;
        PrivateNetwork = true;
        RestrictAddressFamilies = "AF_UNIX";
      };
    };
  };
}
