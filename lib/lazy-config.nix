# Returns a set with the values of `host.config`, which evaluates the modules of NixOS only if a value depends on them. They take a second
# and a hundred megabytes for each host, and each host reads facts of all others.
#
# The host's own modules are evaluated once more, alone. That decides the options that only they declare, such as `hatrack`, `disko` and
# `sops`. Where they read an option of NixOS, or `pkgs`, they get the value of `host`. Only `host.config` refuses a misspelt option.
{
  lib,
  nixpkgs,
  self,
}:
let
  unchecked._module.check = lib.mkForce false;

  # All hosts share it. It tells which options and module arguments are those of NixOS.
  blank = lib.nixosSystem {
    modules = [
      unchecked
      { nixpkgs.hostPlatform = "x86_64-linux"; }
    ];
  };
  ofNixos = removeAttrs blank.options [ "_module" ];

  # The attributes of `names` with the values of `set`, which is evaluated only when one of them is read.
  forward = names: set: lib.mapAttrs (name: _: set.${name}) names;
  # The same for a tree of options, so that `tree ? a.b` does not evaluate `set` either.
  forwardTree =
    tree: set:
    lib.mapAttrs (
      name: node: if lib.isOption node then set.${name} else forwardTree node set.${name}
    ) tree;
  withNixos = options: lib.recursiveUpdateUntil (_: _: lib.isOption) options ofNixos;

  # The groups of options that lead to `decided`. Those have the values of `own`, and their neighbours the values of `whole`.
  withDecided =
    decided: options: own: whole:
    lib.mapAttrs (
      name: node:
      if lib.isOption node then
        own.${name}
      else
        forward (options.${name} // own.${name}) whole.${name}
        // withDecided node options.${name} own.${name} whole.${name}
    ) decided;

  specialArgs.modulesPath = "${nixpkgs}/nixos/modules";
  ofHatrack = lib.evalModules {
    modules = [
      self.nixosModules.default
      unchecked
    ];
  };
in
modules: host:
let
  # The few options of NixOS that facts need. Its modules give them only defaults, so the host's own modules decide these too.
  decided = {
    networking.hostName = lib.mkOption { inherit (ofNixos.networking.hostName) type; };
    nixpkgs.hostPlatform = lib.mkOption { inherit (ofNixos.nixpkgs.hostPlatform) apply type; };
    services.openssh.ports = lib.mkOption { inherit (ofNixos.services.openssh.ports) default type; };
    # Without hatrack.base, a module of NixOS may be the one that sets it.
    services.openssh.enable = lib.mkOption {
      type = lib.types.bool;
      default = host.config.services.openssh.enable;
    };
  };

  evaluate =
    { options, ... }:
    lib.evalModules {
      class = "nixos";
      modules = modules ++ [
        unchecked
        { options = decided; }
      ];
      specialArgs = specialArgs // {
        inherit specialArgs;
        config = config // {
          _module = own._module // {
            args = own._module.args // forward blank._module.args host._module.args;
          };
        };
        options = forwardTree (withNixos options) host.options;
      };
    };

  # An evaluation cannot be given its own `options`, because its result depends on them. So each learns the names from the one before.
  own = evaluate (evaluate ofHatrack);

  config =
    own.config // forward ofNixos host.config // withDecided decided ofNixos own.config host.config;
in
config
