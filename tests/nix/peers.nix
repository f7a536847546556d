# The texts of a cluster that lends hats.
self:
let
  inherit (self.inputs.nixpkgs) lib;

  host = class: address: settings: {
    inherit class;
    system = "x86_64-linux";
    modules = [
      { hatrack = settings; }
      { hatrack.host.address = address; }
    ];
  };
  cluster = self.lib.mkCluster {
    modules = lib.singleton {
      hatrack.cluster.founder = "first";
      hatrack.k3s.tokenFile = "/run/token";
      system.stateVersion = "26.05";
    };
    hosts = {
      # The address of a virtual machine in tests/machine, which runs this unit.
      first = host "control-plane" "10.0.2.15" {
        host.profile = "community";
        peers.address = "cellar.example.org:22022";
        peers.enable = true;
      };
      argocd = host "control-plane" "fd00::2" {
        argocd.enable = true;
        peers.enable = true;
        peers.port = 2200;
      };
      worker = host "worker" null {
        peers.servicePorts = [
          8600
          8601
        ];
      };
    };
  };

  partsOf =
    { config, ... }:
    let
      inherit (config.networking) firewall;
    in
    {
      command = lib.tail (
        lib.splitString " " config.systemd.services.hatrack-peers.serviceConfig.ExecStart or ""
      );
      manifests = lib.filter (lib.hasInfix "peers") (lib.attrNames config.services.k3s.manifests);
      open = lib.intersectLists [ 2200 2222 8600 8601 ] firewall.allowedTCPPorts;
      rules = lib.filter (lib.hasInfix "--dport 860") (lib.splitString "\n" firewall.extraCommands);
    };
  inherit (cluster.first.config.systemd) units;
in
{
  "peers/hatrack-peers-access.service" = units."hatrack-peers-access.service".text;
  "peers/hatrack-peers.service" = units."hatrack-peers.service".text;
  "peers/parts.json" = builtins.toJSON (lib.mapAttrs (_: partsOf) cluster);
}
