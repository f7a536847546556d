# The machines that the harness starts, as nixosConfigurations of the flake are. Those with an address are one cluster.
{
  nixpkgs,
  inputs,
  programs,
  secrets,
}:
let
  flake = import ../evaluate.nix { inherit nixpkgs inputs; };
  inherit (flake.inputs.nixpkgs) lib;
  key = lib.trim (builtins.readFile (/. + secrets + "/ssh.pub"));

  stand-ins =
    { lib, ... }:
    {
      imports = [
        (import ./host.nix {
          nixpkgs = /. + nixpkgs;
          programs = /. + programs;
        })
      ];
      fileSystems."/" = lib.mkDefault {
        device = "/dev/disk/by-label/nixos";
        fsType = "ext4";
      };
      # eth0 of a virtual machine leads to ssh, eth1 of a container to the other machines.
      networking.usePredictableInterfaceNames = false;
      system.stateVersion = "26.05";
    };

  common =
    { config, lib, ... }:
    let
      inherit (config.hatrack) host;
    in
    {
      imports = [ stand-ins ];
      networking.interfaces = lib.mkIf (host.address != null) {
        eth1.ipv4.addresses = lib.singleton {
          inherit (host) address;
          prefixLength = 24;
        };
      };
      hatrack = {
        base.sshKeys = [ key ];
        cluster.founder = "control-1";
        secrets.file = /. + secrets + "/${host.name}.yaml";
      };
    };

  host = class: module: {
    inherit class;
    system = "x86_64-linux";
    modules = [ module ];
  };

  # A host whose disks are laid out by the flake.
  installed =
    layout:
    host "phone-orchestrator" {
      imports = [ layout ];
      boot.initrd.availableKernelModules = [
        "virtio_blk"
        "virtio_pci"
      ];
    };
  disk = number: "/dev/disk/by-id/virtio-disk-${toString number}";

  hosts = flake.lib.mkCluster {
    modules = [ common ];
    hosts = {
      control-1 = host "control-plane" { hatrack.host.address = "10.0.0.1"; };
      gpu-1 = host "gpu-worker" {
        hatrack.host.address = "10.0.0.7";
        # The one driver that is a part of the kernel.
        hatrack.gpu.driver = "amdgpu";
      };
      gpu-2 = host "gpu-worker" {
        hatrack.host.address = "10.0.0.8";
        hatrack.gpu.driver = "nvidia-open";
      };
      phones-1 = host "phone-orchestrator" { };
      phones-2 = installed (flake.lib.disks.single-disk { device = disk 0; });
      phones-3 = installed {
        imports = [ (flake.lib.disks.zfs-mirror { devices = map disk (lib.range 1 2); }) ];
        networking.hostId = "8425e349";
      };
      worker-1 = host "worker" { hatrack.host.address = "10.0.0.2"; };
    };
  };

  generation = name: change: hosts.${name}.extendModules { modules = [ change ]; };
in
hosts
// {
  gpu-2-changed = generation "gpu-2" { hatrack.agent.expects.gpus = 3; };
  gpu-2-other-driver = generation "gpu-2" { hatrack.gpu.driver = lib.mkForce "nvidia-closed"; };
  phones-1-changed = generation "phones-1" { hatrack.agent.expects.phones = 3; };
  # Its kernel finds nothing to start, and panics.
  phones-2-broken = generation "phones-2" { boot.kernelParams = [ "rdinit=/missing" ]; };
  phones-2-changed = generation "phones-2" { hatrack.agent.expects.phones = 3; };
  phones-2-quiet = generation "phones-2" { boot.kernelParams = [ "quiet" ]; };
  installer = lib.nixosSystem {
    modules = [
      stand-ins
      ./installer.nix
      {
        nixpkgs.hostPlatform = "x86_64-linux";
        users.users.root.openssh.authorizedKeys.keys = [ key ];
      }
    ];
  };
}
