{
  description = "Turns bare machines into one cluster and gives each machine the work that it can do";

  inputs = {
    nixpkgs.url = "github:NixOS/nixpkgs/nixos-26.05";

    # Known vulnerabilities of Rust crates.
    advisory-db.url = "github:rustsec/advisory-db";
    advisory-db.flake = false;

    disko.url = "github:nix-community/disko";
    disko.inputs.nixpkgs.follows = "nixpkgs";

    nixos-hardware.url = "github:NixOS/nixos-hardware";
    nixos-hardware.inputs.nixpkgs.follows = "nixpkgs";

    sops-nix.url = "github:Mic92/sops-nix";
    sops-nix.inputs.nixpkgs.follows = "nixpkgs";

    treefmt-nix.url = "github:numtide/treefmt-nix";
    treefmt-nix.inputs.nixpkgs.follows = "nixpkgs";
  };

  outputs =
    inputs@{ self, nixpkgs, ... }:
    let
      inherit (nixpkgs) lib;
      eachSystem = lib.genAttrs self.lib.systems;
      pkgsFor = lib.genAttrs (self.lib.systems ++ [ "aarch64-darwin" ]) (
        system: nixpkgs.legacyPackages.${system}.extend self.overlays.default
      );
      eachPkgs = f: eachSystem (system: f pkgsFor.${system});
      # A Mac is no host. It has only the named attributes.
      withMac =
        names: f: eachPkgs f // { aarch64-darwin = lib.getAttrs names (f pkgsFor.aarch64-darwin); };
      formatting = eachPkgs (pkgs: inputs.treefmt-nix.lib.evalModule pkgs ./treefmt.nix);
      installer = import ./packages/installer.nix (
        lib.nixosSystem {
          modules = [
            self.nixosModules.installer
            {
              nixpkgs.hostPlatform = "x86_64-linux";
              nixpkgs.overlays = [ self.overlays.default ];
              system.stateVersion = lib.trivial.release;
            }
          ];
        }
      );
    in
    {
      overlays.default = import ./packages;

      packages = withMac [ "default" "hatrack" "hatrack-lend" ] (pkgs: {
        inherit (pkgs)
          hatrack
          hatrack-add
          hatrack-agent
          hatrack-backup
          hatrack-close-streams
          hatrack-dra
          hatrack-entrypoint
          hatrack-fleet
          hatrack-image
          hatrack-init
          hatrack-install
          hatrack-keeper
          hatrack-lend
          hatrack-mesh
          hatrack-new
          hatrack-notify
          hatrack-operator
          hatrack-operator-image
          hatrack-restore
          ;
        inherit installer;
        default = pkgs.hatrack;
        # The ClusterNode of each host, for k8s/nodes.
        nodes = self.lib.nodeManifests pkgs self.nixosConfigurations;
      });

      nixosModules = import ./modules inputs;

      homeModules.default = ./modules/computers/home.nix;

      lib = import ./lib inputs;

      nixosConfigurations = self.lib.mkCluster (import ./hosts inputs);

      apps = withMac [ "sandbox" ] (
        pkgs:
        let
          programs = pkgs // import ./packages/fleet.nix { inherit pkgs installer; };
        in
        lib.mapAttrs
          (name: description: {
            type = "app";
            program = lib.getExe programs."hatrack-${name}";
            meta.description = description;
          })
          {
            add = "Describe a machine, install it and join it to the cluster";
            backup = "Save the state of the cluster, encrypted for its owners";
            check = "Evaluate the hosts of the flake, one by one";
            close-streams = "Close the open watches and sessions of all users";
            init = "Create the keys and secrets of a cluster";
            install = "Install a host of the flake over ssh";
            netboot = "Install machines that start from the network";
            new = "Create the repository of a cluster";
            power = "Switch machines on and off";
            restore = "Bring the cluster back to a backup";
            sandbox = "Run a cluster with simulated machines on this computer";
            update = "Bring the machines to the systems of the flake";
          }
      );

      templates.default = {
        path = ./template;
        description = "A cluster with a control plane and a GPU worker";
        welcomeText = builtins.readFile ./template/README.md;
      };

      formatter = eachSystem (system: formatting.${system}.config.build.wrapper);

      devShells = withMac [ "cluster" "default" ] (pkgs: {
        default = pkgs.callPackage ./packages/shell.nix { };
        cluster = pkgs.callPackage ./packages/cluster-shell.nix { };
      });

      # `nix build .#tests.NAME`. `nix flake check` does not evaluate this output.
      legacyPackages = eachPkgs (pkgs: {
        tests = import ./tests/nix/tests.nix { inherit inputs pkgs; };
      });

      checks = eachPkgs (
        pkgs:
        import ./tests/nix/checks.nix {
          inherit inputs pkgs;
          formatting = formatting.${pkgs.stdenv.hostPlatform.system}.config.build.check self;
        }
      );
    };
}
