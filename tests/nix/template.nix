# Checks that a repository from the template of a release has only the errors that its reader has to correct.
self:
let
  inherit (self.inputs.nixpkgs) lib;

  expected = {
    control-1 = [
      "hatrack.base.sshKeys is empty"
      "disko.devices.disk.system.device of control-1 is not filled in"
    ];
    gpu-1 = [
      "hatrack.base.sshKeys is empty"
      "disko.devices.disk.system.device of gpu-1 is not filled in"
    ];
  };
  # The secrets that each host reads, as `nix run .#init` asks for them.
  reads = {
    control-1 = [
      "k3s-agent-token"
      "k3s-token"
    ];
    gpu-1 = [ "k3s-agent-token" ];
  };

  # Returns the mistakes of a repository.
  faults =
    folder:
    let
      template = (import (folder + "/flake.nix")).outputs {
        self = template;
        hatrack = self;
      };

      # `nix run .#init` creates the secrets and the limits, which do not exist here.
      host =
        name:
        template.nixosConfigurations.${name}.extendModules {
          modules = [
            {
              hatrack.secrets.file = lib.mkForce null;
              hatrack.society.policy = lib.mkForce ../../k8s/hats/policy.yaml;
              hatrack.k3s.tokenFile = "/run/token";
            }
          ];
        };
      messages =
        name:
        map (assertion: assertion.message) (
          lib.filter (assertion: !assertion.assertion) (host name).config.assertions
        );
      asked = lib.mapAttrs (_: host: host.config.hatrack.secrets.reads) template.nixosConfigurations;
      isOwn =
        name:
        lib.hasSuffix "/hosts/${name}/secrets.yaml" asked.${name}.file
        && asked.${name}.names == reads.${name};
    in
    lib.concatMap (
      name:
      lib.optional (!isOwn name) "${name} of ${toString folder} reads ${builtins.toJSON asked.${name}}"
    ) (lib.attrNames reads)
    ++ lib.optional (!template.devShells.x86_64-linux ? default) "${toString folder} has no shell"
    ++ lib.concatLists (
      lib.mapAttrsToList (
        name: words:
        lib.optional (
          lib.length (messages name) != lib.length words
          || !lib.all (word: lib.any (lib.hasInfix word) (messages name)) words
        ) "${name} of ${toString folder} is refused with ${builtins.toJSON (messages name)}"
      ) expected
    );
in
lib.concatMap faults [
  ../released/374033c9/repository
  ../released/a502d5b/repository
  ../released/f8244fb/repository
]
