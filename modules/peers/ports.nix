# Opens the ports of lent services to the control planes, through which peers connect.
{ config, lib, ... }:
let
  inherit (config.hatrack) cluster host k3s;
  inherit (config.networking) firewall nftables;
  ports = config.hatrack.peers.servicePorts;

  isV6 = lib.hasInfix ":";
  reaches = address: address != null && (host.address == null || isV6 address == isV6 host.address);
  controlPlanes = lib.filter reaches (
    lib.catAttrs "address" (lib.filter (facts: facts.serves or false) (lib.attrValues cluster.hosts))
  );
  taken = lib.intersectLists ports firewall.allowedTCPPorts;
in
{
  _class = "nixos";

  options.hatrack.peers.servicePorts = lib.mkOption {
    type = lib.types.listOf (lib.types.ints.between 1024 65535);
    default = [ ];
    example = [ 8600 ];
    description = "The `spec.port` of each lent hat that this machine can wear. The firewall admits only the addresses of the control planes, and loopback.";
  };

  config = lib.mkIf (ports != [ ]) {
    assertions = [
      {
        assertion = firewall.enable && !nftables.enable;
        message = "hatrack.peers.servicePorts of ${host.name} needs rules for iptables: switch networking.firewall.enable on, and networking.nftables.enable off.";
      }
      {
        assertion = controlPlanes != [ ] || k3s.enable && k3s.role == "server";
        message = "hatrack.peers.servicePorts of ${host.name} would admit nobody: a control plane of the same lib.mkCluster needs a hatrack.host.address of the same IP version.";
      }
      {
        assertion = taken == [ ];
        message = "hatrack.peers.servicePorts of ${host.name} would close ${toString taken}, which networking.firewall.allowedTCPPorts opens to all: give the hat another port.";
      }
    ];

    networking.firewall.extraCommands = lib.concatMapStrings (
      port: import ../../lib/metrics-firewall.nix { inherit lib; } port controlPlanes
    ) ports;
  };
}
