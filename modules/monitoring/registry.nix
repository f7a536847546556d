# Prometheus scrapes the registry of builds. A host outside Kubernetes cannot reach a Service, so the control planes pass its requests on.
{ config, lib, ... }:
let
  inherit (config.hatrack) k3s monitoring;
  inherit (import ../../lib/components.nix { inherit config lib; }) builds hasBuilds;
  inherit (import ../../lib/monitoring.nix { inherit config lib; })
    isWatched
    monitor
    peers
    ports
    socket
    ;

  service = socket builds.address 5001;
  proxies = map (host: socket host.address ports.registry) (
    lib.filter (host: host.serves or false && host.address != null) peers
  );
  isProxy = k3s.enable && k3s.role == "server" && isWatched && monitor.network or null == null;
in
{
  _class = "nixos";

  config = lib.mkMerge [
    (lib.mkIf (monitoring.enable && hasBuilds) {
      services.prometheus.scrapeConfigs = lib.mkAfter [
        {
          job_name = "hatrack-registry";
          static_configs = [ { targets = if k3s.enable then [ service ] else proxies; } ];
        }
      ];
    })

    # A node port would be open to the whole network, whatever the firewall says.
    (lib.mkIf (isProxy && hasBuilds) {
      networking.firewall.extraCommands = import ../../lib/metrics-firewall.nix {
        inherit lib;
      } ports.registry [ monitor.address ];

      systemd.sockets.hatrack-registry-metrics = {
        description = "Port for the metrics of hatrack's registry";
        wantedBy = [ "sockets.target" ];
        listenStreams = [ (toString ports.registry) ];
      };
      systemd.services.hatrack-registry-metrics = {
        description = "Proxy for the metrics of hatrack's registry";
        serviceConfig = import ../../lib/hardening.nix // {
          ExecStart = "${config.systemd.package}/lib/systemd/systemd-socket-proxyd ${service}";
          DynamicUser = true;
          PrivateDevices = true;
          PrivateUsers = true;
          RestrictAddressFamilies = [
            "AF_INET"
            "AF_INET6"
          ];
          UMask = "0077";
        };
      };
    })
  ];
}
