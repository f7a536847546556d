{
  description = "My cluster";

  # Where hatrack comes from: git+file:///PATH of a clone, git+https://HOST/PATH or git+ssh://USER@HOST/PATH. Everybody who can write
  # there can become root on your machines. `nix flake update` takes its newest commit.
  inputs.hatrack.url = "git+https://example.org/hatrack.git";

  outputs =
    { self, hatrack }:
    let
      inherit (hatrack.inputs.nixpkgs) lib;
      inherit (hatrack.lib) disks systems;
    in
    {
      nixosConfigurations = hatrack.lib.mkCluster {
        modules = [ ./hosts/cluster.nix ];

        # One entry for each machine. Its own settings are in its folder in hosts/. readHosts adds the machines that
        # `nix run .#netboot -- --new` has described there.
        hosts = hatrack.lib.readHosts ./hosts // {
          control-1 = {
            class = "control-plane";
            system = "x86_64-linux";
            modules = [
              ./hosts/control-1
              (disks.single-disk { device = "/dev/disk/by-id/REPLACE-ME"; })
            ];
          };

          gpu-1 = {
            class = "gpu-worker";
            system = "x86_64-linux";
            modules = [
              ./hosts/gpu-1
              (disks.single-disk { device = "/dev/disk/by-id/REPLACE-ME"; })
            ];
          };
        };
      };

      # `nix build .#nodes`: the ClusterNode of each host, for k8s/nodes.
      packages = lib.mapAttrs (_: pkgs: {
        nodes = hatrack.lib.nodeManifests pkgs self.nixosConfigurations;
      }) (lib.getAttrs systems hatrack.inputs.nixpkgs.legacyPackages);

      # `nix run .#init`, `.#install`, `.#netboot`, `.#update`, `.#power`, `.#backup`, `.#restore` and `.#sandbox`.
      inherit (hatrack) apps;

      # For Home Manager on the computers of your people, with the same version of hatrack.
      inherit (hatrack) homeModules;

      # `nix develop`: hatrack, kubectl, sops and nixos-rebuild.
      devShells = lib.mapAttrs (_: shells: { default = shells.cluster; }) hatrack.devShells;

      # `nix flake check` builds every host. With --no-build it only looks for contradictions between them.
      checks = lib.genAttrs systems (
        system:
        lib.mapAttrs (_: host: host.config.system.build.toplevel) (
          lib.filterAttrs (_: host: host.pkgs.stdenv.hostPlatform.system == system) self.nixosConfigurations
        )
      );
    };
}
