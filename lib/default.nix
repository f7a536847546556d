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
  factsOf = import ./facts.nix { inherit lib; };
  lazyConfigOf = import ./lazy-config.nix { inherit lib nixpkgs self; };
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
      configuration = lib.nixosSystem { inherit modules; };
    in
    configuration // { lazyConfig = lazyConfigOf modules configuration; };
in
rec {
  inherit systems;

  # One machine: { name, class, system, modules }. `class` is a value of hatrack.host.class. The result is that of
  # `nixosSystem`, with `lazyConfig` for programs that read a few values of many hosts.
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
      facts = lib.mapAttrs (_: host: factsOf host.lazyConfig) configurations;
    in
    configurations;

  # The hosts that `nix run .#netboot -- --new` has described in a folder, for mkCluster.
  readHosts = import ./read-hosts.nix { inherit lib disks; };

  # Disk layouts: functions of the names of disks.
  disks = lib.mapAttrs (
    _: { layout, faultOf }: arguments: refuse (faultOf arguments) (layout arguments)
  ) (import ./disks.nix { inherit lib; });

  # The ClusterNode of each machine as text, without the status, which the agent writes.
  clusterNodes = lib.mapAttrs (
    _: host: import ./cluster-node.nix { inherit lib; } (host.lazyConfig or host.config)
  );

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
