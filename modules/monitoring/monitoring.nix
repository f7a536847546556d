# Monitoring with the standard programs. They run on one host, outside Kubernetes, so that they work while that is down.
{ config, lib, ... }:
let
  inherit (config.hatrack) host;
  inherit (import ../../lib/monitoring.nix { inherit config lib; })
    isOutOfReach
    monitor
    monitors
    peers
    ;
  cfg = config.hatrack.monitoring;
in
{
  _class = "nixos";

  imports = [
    ./alertmanager.nix
    ./grafana.nix
    ./logs.nix
    ./loki.nix
    ./metrics.nix
    ./notify.nix
    ./personas.nix
    ./prometheus.nix
    ./registry.nix
    ./secrets.nix
  ];

  options.hatrack.monitoring = {
    enable = lib.mkEnableOption "Prometheus, Alertmanager and Grafana for the whole cluster. Set it on one host, to which the others then open their metrics";

    retentionDays = lib.mkOption {
      type = lib.types.ints.positive;
      default = 30;
      description = "Days for which metrics and logs are kept.";
    };
  };

  config.assertions = lib.optionals (monitor != null) [
    {
      assertion = lib.length monitors == 1;
      message = "hatrack.monitoring.enable is set on ${
        lib.concatMapStringsSep " and " (host: host.name) monitors
      }, so each message would come several times: set it on one host.";
    }
    {
      assertion = cfg.enable && peers != [ ] -> host.address != null;
      message = "hatrack.monitoring.enable is set on ${host.name}, which has no fixed address for the firewalls of the other hosts: set hatrack.host.address.";
    }
    {
      assertion = isOutOfReach || config.networking.firewall.enable && !config.networking.nftables.enable;
      message = "hatrack.monitoring of ${monitor.name} guards its ports on ${host.name} with rules for iptables: switch networking.firewall.enable on there, and networking.nftables.enable off.";
    }
  ];
}
