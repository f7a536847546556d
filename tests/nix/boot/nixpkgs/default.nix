# The outputs of a flake that takes the place of nixpkgs in a clone of hatrack: the same library and modules, with stand-ins for the packages.
#
# `programs` is a folder with compiled programs, which have the names of their packages. `anywhere` has the sources of nixos-anywhere.
{
  nixpkgs,
  programs,
  anywhere,
}:
let
  system = "x86_64-linux";

  packages =
    { config, overlays }:
    import nixpkgs {
      inherit config system;
      overlays = overlays ++ [ (import ./overlay.nix { inherit anywhere; }) ];
      # The same as config.replaceStdenv, which fails in some commits of 2026 for want of the argument crossOverlays.
      stdenvStages =
        arguments:
        import "${nixpkgs}/pkgs/stdenv" arguments
        ++ [
          (pkgs: {
            inherit (arguments) config overlays;
            stdenv = import ./stdenv.nix { inherit nixpkgs pkgs programs; };
          })
        ];
    };

  nixosSystem =
    arguments:
    nixpkgs.lib.nixosSystem (
      arguments
      // {
        modules = arguments.modules ++ [
          ./host.nix
          (
            { config, lib, ... }:
            {
              _module.args.pkgs = lib.mkForce (packages {
                inherit (config.nixpkgs) config overlays;
              });
            }
          )
        ];
      }
    );
in
{
  lib = nixpkgs.lib // {
    inherit nixosSystem;
  };
  legacyPackages = nixpkgs.legacyPackages // {
    ${system} = packages {
      config = { };
      overlays = [ ];
    };
  };
  nixosConfigurations.installer = nixosSystem {
    inherit system;
    modules = [ ./installer.nix ];
  };
}
