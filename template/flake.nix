{
  description = "My cluster";

  # Where hatrack comes from: git+file:///PATH of a clone, git+https://HOST/PATH or git+ssh://USER@HOST/PATH. Everybody who can write
  # there can become root on your machines. `nix flake update` takes its newest commit.
  inputs.hatrack.url = "git+file:///REPLACE-ME/in-flake.nix-with-the-path-of-your-clone-of-hatrack";

  # The release of NixOS, with the kernel, OpenSSH and k3s. `nix flake update` takes its security fixes.
  inputs.nixpkgs.url = "github:NixOS/nixpkgs/nixos-26.05";
  inputs.hatrack.inputs.nixpkgs.follows = "nixpkgs";

  # It is built with that nixpkgs, so the two move together.
  inputs.sops-nix.url = "github:Mic92/sops-nix";
  inputs.sops-nix.inputs.nixpkgs.follows = "nixpkgs";
  inputs.hatrack.inputs.sops-nix.follows = "sops-nix";

  outputs =
    {
      self,
      hatrack,
      nixpkgs,
      ...
    }:
    let
      inherit (nixpkgs) lib;
      # deadnix: skip
      inherit (hatrack.lib) disks systems;
    in
    {
      nixosConfigurations = hatrack.lib.mkCluster {
        modules = [ ./hosts/cluster.nix ];

        # readHosts finds the machines that `nix run .#add` and `.#netboot` have described in hosts/.
        hosts = hatrack.lib.readHosts ./hosts // {
          # A host that you describe yourself goes here:
          #
          # worker-1 = {
          #   class = "worker";
          #   system = "x86_64-linux";
          #   modules = [ ./hosts/worker-1 (disks.single-disk { device = "/dev/disk/by-id/…"; }) ];
          # };
        };
      };

      # `nix build .#nodes`: the ClusterNode of each host, for k8s/nodes.
      packages = lib.mapAttrs (_: pkgs: {
        nodes = hatrack.lib.nodeManifests pkgs self.nixosConfigurations;
      }) (lib.getAttrs systems nixpkgs.legacyPackages);

      # `nix run .#add`, `.#check`, `.#update`, `.#backup` and the others that `nix flake show` lists.
      inherit (hatrack) apps;

      # For Home Manager on the computers of your people, with the same version of hatrack.
      inherit (hatrack) homeModules;

      # `nix develop`: hatrack, kubectl, sops and nixos-rebuild.
      devShells = lib.mapAttrs (_: shells: { default = shells.cluster; }) hatrack.devShells;

      # `nix flake check` builds every host in one process, which suits only a few. `nix run .#check` evaluates any number.
      checks = lib.genAttrs systems (
        system:
        lib.mapAttrs (_: host: host.config.system.build.toplevel) (
          lib.filterAttrs (_: host: host.pkgs.stdenv.hostPlatform.system == system) self.nixosConfigurations
        )
      );
    };
}
