# The texts of a cluster with a tailnet and a queue for lenders.
self:
let
  inherit (self.inputs.nixpkgs) lib;

  host = class: address: module: {
    inherit class;
    system = "x86_64-linux";
    modules = [
      module
      { hatrack.host.address = address; }
    ];
  };
  common.hatrack = {
    cluster.founder = "first";
    k3s.tokenFile = "/run/token";
    tailnet = {
      enable = lib.mkDefault true;
      people = [ "ada" ];
      server = "gate";
      url = "https://tailnet.example.org";
    };
  };
  queue = {
    enable = true;
    lenders.ada-desk = "U${lib.strings.replicate 55 "A"}";
    senders.ada = "U${lib.strings.replicate 55 "B"}";
  };
  cluster = self.lib.mkCluster {
    modules = [
      common
      { system.stateVersion = "26.05"; }
    ];
    hosts = {
      first = host "control-plane" "10.0.0.1" {
        hatrack.cilium.enable = true;
        hatrack.lending = queue;
      };
      gate = host "phone-orchestrator" "10.0.0.2" {
        networking.useNetworkd = true;
        services.openssh.ports = [ 2222 ];
      };
      outside = host "worker" "10.0.0.3" {
        hatrack.cilium.enable = true;
        hatrack.lending.enable = true;
        hatrack.lending.openFirewall = true;
        hatrack.tailnet.enable = false;
      };
    };
  };
  hosts = lib.mapAttrs (_: host: host.config) cluster;
  inherit (hosts.gate.services.headscale) settings;

  partsOf = config: {
    inherit (config.networking.firewall) allowedTCPPorts allowedUDPPorts;
    byInterface = lib.mapAttrs (_: open: open.allowedTCPPorts) config.networking.firewall.interfaces;
    installChecksNetwork = (import ../../lib/network-facts.nix { inherit config lib; }).known;
    names = config.networking.hosts."10.0.0.2" or [ ];
    services = lib.filter (name: config.systemd.services ? ${name}) [
      "hatrack-lend-queue"
      "headscale"
      "tailscaled"
    ];
    tlsNames = lib.filter (lib.hasPrefix "--tls-san") (
      lib.splitString " " (toString config.services.k3s.extraFlags)
    );
  };
  isJoin = package: lib.getName package == "hatrack-tailnet-join";
in
lib.mapAttrs' (name: lib.nameValuePair "computers/${name}") {
  "hatrack-lend-queue.service" = hosts.first.systemd.units."hatrack-lend-queue.service".text;
  "hatrack-tailnet-join" = (lib.findFirst isJoin null hosts.first.environment.systemPackages).text;
  # Without the defaults of NixOS, which differ between its releases.
  "headscale.json" = builtins.toJSON {
    inherit (settings) grpc_listen_addr listen_addr server_url;
    inherit (settings) tls_letsencrypt_challenge_type tls_letsencrypt_hostname;
    derp = { inherit (settings.derp) server urls; };
    dns = { inherit (settings.dns) base_domain magic_dns override_local_dns; };
  };
  "parts.json" = builtins.toJSON (lib.mapAttrs (_: partsOf) hosts);
  "policy.json" = settings.policy.path.text;
  "queue.json" = builtins.toJSON hosts.first.hatrack.lending.rendered;
}
