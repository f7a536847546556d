# The functions of the flake: hosts, clusters, disk layouts and manifests.
inputs:
let
  inherit (inputs) self nixpkgs;
  inherit (nixpkgs) lib;

  classes = import ./classes.nix;
  # For machines and for packages.
  systems = [
    "aarch64-linux"
    "x86_64-linux"
  ];

  faultOf = import ./description.nix { inherit lib classes systems; };
  unowned = import ./unowned.nix { inherit lib; };
  refuse = fault: value: if fault == null then value else throw fault;

  # Errors in a module name the host that has it.
  located =
    place: module:
    if !lib.isPath module then
      lib.setDefaultModuleLocation place module
    else if builtins.pathExists module then
      module
    else
      throw "${place} names ${toString module}, which does not exist: run `git add` on new files, because a flake sees no others";

  # `place` is the description's position in the flake, for error messages.
  described =
    place: name: shared: host:
    let
      inherit (refuse (faultOf place host) host) class system;
    in
    lib.nixosSystem {
      modules = [
        self.nixosModules.default
        {
          _file = place;
          networking.hostName = name;
          nixpkgs.hostPlatform = system;
          nixpkgs.overlays = [ self.overlays.default ];
          hatrack.host.class = class;
        }
      ]
      ++ lib.optional (class == "pi-ai-hat") self.nixosModules.pi-image
      ++ map (located place) (shared ++ host.modules or [ ]);
    };
in
rec {
  inherit systems;

  # One machine: { name, class, system, modules }. `class` is a value of hatrack.host.class.
  mkHost =
    host:
    if host ? name then
      described "lib.mkHost of ${host.name}" host.name [ { warnings = unowned.ofCaller "name" host; } ] (
        removeAttrs host [ "name" ]
      )
    else
      throw "the argument of lib.mkHost has no name: its attributes are name, class, system and modules";

  # All machines of a cluster. Each knows the facts of the others, so that contradictions are build errors.
  mkCluster =
    cluster@{
      hosts,
      modules ? [ ],
    }:
    let
      common = {
        hatrack.cluster.hosts = facts;
        warnings = unowned.ofCaller "hosts" cluster;
      };
      configurations = lib.mapAttrs (
        name: described "hosts.${name} in flake.nix" name (modules ++ [ common ])
      ) hosts;
      facts = lib.mapAttrs (
        _: host:
        host.config.hatrack.host
        // import ./monitoring-facts.nix host.config
        // {
          inherit (host.config.hatrack.cluster) founder network;
          builds = host.config.hatrack.society.builds.shared;
          enablesRuns = host.config.hatrack.society.runs.enable;
          mesh = {
            inherit (host.config.hatrack.mesh) enable machines publicKey;
            inherit (host.config.hatrack.ops) workspace;
          };
          runsAgents = with host.config.hatrack.society.agents; enable && workloads;
          stores = with host.config.hatrack; k3s.enable && longhorn.enable && longhorn.storage;
          serves = with host.config.hatrack.k3s; enable && role == "server";
          tailnet = host.config.hatrack.tailnet.shared;
          writesLedger = host.config.hatrack.ops.ledger.enable;
          disks = map (disk: disk.device) (lib.attrValues host.config.disko.devices.disk);
        }
      ) configurations;
    in
    configurations;

  # The hosts that `nix run .#netboot -- --new` has described in a folder, for mkCluster.
  readHosts = import ./read-hosts.nix { inherit lib disks; };

  # Disk layouts: functions of the names of disks.
  disks = lib.mapAttrs (
    _: { layout, faultOf }: arguments: refuse (faultOf arguments) (layout arguments)
  ) (import ./disks.nix { inherit lib; });

  # The ClusterNode of each machine as text, without the status, which the agent writes.
  clusterNodes = lib.mapAttrs (_: host: import ./cluster-node.nix { inherit lib; } host.config);

  # A folder with these manifests.
  nodeManifests =
    pkgs: configurations:
    pkgs.linkFarm "hatrack-nodes" (
      lib.mapAttrsToList (name: text: {
        name = "${name}.yaml";
        path = pkgs.writeText "${name}.yaml" text;
      }) (clusterNodes configurations)
    );
}
