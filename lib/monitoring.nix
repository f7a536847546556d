# What the modules of monitoring share: the hosts, the one that monitors them, and addresses.
{ config, lib }:
let
  all = lib.attrValues config.hatrack.cluster.hosts;
  # It can neither be scraped nor send logs, and would always count as down. Its bridge may be outside the cluster.
  hasOnlyRadio =
    host:
    host.address or null == null
    && (
      host.mesh.enable or false && host.mesh.machines == [ ]
      || lib.any (bridge: lib.elem host.name bridge.mesh.machines or [ ]) all
    );
in
rec {
  own = config.hatrack.host // import ./monitoring-facts.nix config;
  peers = lib.filter (host: host.name or own.name != own.name && !hasOnlyRadio host) all;
  hosts = lib.sortOn (host: host.name) ([ own ] ++ peers);

  monitors = lib.filter (host: host.monitors or false) hosts;
  monitor = if monitors == [ ] then null else lib.head monitors;
  isOutOfReach = !own.monitors && hasOnlyRadio (own // { inherit (config.hatrack) mesh; });
  # Whether another host monitors this one. One without an address fails an assertion.
  isWatched = !own.monitors && monitor != null && monitor.address != null && !isOutOfReach;
  hasLogs = monitor != null && monitor.collectsLogs;
  hasFlows = hasLogs && monitor.collectsFlows;

  ports = {
    relay = 9473;
    collector = 9474;
    registry = 9475;
  };

  isV6 = lib.hasInfix ":";
  socket = address: port: "${if isV6 address then "[${address}]" else address}:${toString port}";
  loopback = port: "127.0.0.1:${toString port}";
  portOf = listen: lib.last (lib.splitString ":" listen);

  credential = service: secret: "/run/credentials/${service}.service/${secret}";
  secretOption =
    secret: what:
    lib.mkOption {
      type = lib.types.nullOr (import ./secret-path.nix { inherit lib; });
      default = null;
      description = "File on the machine with ${what}. With `null`, it is the secret `${secret}` of {option}`hatrack.secrets.file`.";
    };
}
