# Checks `lazyConfig`: it has the values of `config`, and nothing that is read of all hosts evaluates the modules of NixOS. Returns the
# mistakes.
self:
let
  inherit (self.inputs.nixpkgs) lib;

  # All that hosts and apps read of every host.
  readOf = config: {
    inherit (config.hatrack) fleet;
    facts = import ../../lib/facts.nix { inherit lib; } config;
    node = import ../../lib/cluster-node.nix { inherit lib; } config;
    init = [
      config.hatrack.secrets.reads
      config.hatrack.monitoring.secrets
      config.hatrack.ops.proposedSigner
    ];
  };
  evaluates = value: (builtins.tryEval (builtins.deepSeq value true)).success;

  # Only the whole configuration refuses it, and then has no value at all.
  tripwire.services.no-such-service = true;
  withTripwire = host: host // { modules = host.modules ++ [ tripwire ]; };

  # Each host of systems.nix in a cluster with the one that monitors, and the example.
  descriptions =
    lib.concatMapAttrs (system: lib.mapAttrs' (name: lib.nameValuePair "${name}-${system}"))
      (
        import ./systems.nix (
          self
          // {
            lib = self.lib // {
              mkHost = lib.flip removeAttrs [ "name" ];
            };
          }
        )
      );
  example = import ../../hosts self.inputs;
  wired =
    self.lib.mkCluster { hosts = lib.mapAttrs (_: withTripwire) descriptions; }
    // self.lib.mkCluster (example // { modules = example.modules ++ [ tripwire ]; });

  # Modules of users, each of which computes a fact in another way.
  ways = {
    "an option of NixOS" =
      { config, ... }:
      {
        hatrack.host.address = "10.0.0.${toString (lib.head config.services.openssh.ports)}";
      };
    "an option that only NixOS sets, next to the host's name" =
      { config, ... }:
      {
        networking.domain = "example.org";
        networking.hostName = "odd";
        hatrack.host.power.address = config.networking.fqdn;
      };
    "pkgs" =
      { pkgs, ... }:
      {
        hatrack.host.power.user = pkgs.hello.pname;
      };
    "the options that exist" =
      { options, ... }:
      {
        config = lib.optionalAttrs (options ? rack && options.hatrack ? host && options.services ? k3s) {
          hatrack.host.profile = "edge";
        };
      };
    "a renamed option and an argument of its own" =
      { config, prefix, ... }:
      {
        imports = [ (lib.mkAliasOptionModule [ "shelf" ] [ "rack" ]) ];
        options.rack = lib.mkOption { type = lib.types.str; };
        config = {
          _module.args.prefix = "rack";
          shelf = "7";
          hatrack.host.hardwareId = "${prefix}-${config.rack}";
        };
      };
    "an imported module of NixOS" =
      { config, modulesPath, ... }:
      {
        imports = [ (modulesPath + "/profiles/qemu-guest.nix") ];
        hatrack.society.runs.enable = lib.elem "virtio_net" config.boot.initrd.availableKernelModules;
      };
    "sshd, switched on by NixOS" = {
      hatrack.base.enable = false;
      hatrack.tailnet.enable = true;
      services.sshd.enable = true;
    };
    "lists of several modules" = {
      imports = [ { hatrack.host.macAddresses = [ "02:00:00:00:00:01" ]; } ];
      hatrack.host.macAddresses = [ "02-00-00-00-00-0A" ];
    };
  };
  odd = self.lib.mkHost {
    name = "odd";
    class = "worker";
    system = "x86_64-linux";
    modules = lib.attrValues ways ++ [ { system.stateVersion = "26.05"; } ];
  };
  computed = with (readOf odd.lazyConfig).facts; [
    address
    power.address
    power.user
    profile
    hardwareId
    enablesRuns
    tailnet.ports.people
  ];

  mistakes = message: hosts: lib.mapAttrsToList (name: _: "${name}: ${message}") hosts;
in
mistakes "a fact needs `pkgs` or an option of NixOS, so each host would evaluate all others" (
  lib.filterAttrs (_: host: !evaluates (readOf host.lazyConfig)) wired
)
++ mistakes "lazyConfig differs from config" (
  lib.filterAttrs (_: host: readOf host.lazyConfig != readOf host.config) (
    self.nixosConfigurations // { inherit odd; }
  )
)
++ lib.optional (evaluates wired.gpu-1.lazyConfig.networking.domain) "the tripwire stops nothing"
++ lib.optional (
  computed != [
    "10.0.0.22"
    "odd.example.org"
    "hello"
    "edge"
    "rack-7"
    true
    [ 22 ]
  ]
) "the modules of users give the facts ${builtins.toJSON computed}"
