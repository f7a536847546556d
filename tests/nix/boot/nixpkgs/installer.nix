# The machine that nixos-anywhere installs from, in place of its own installer, which comes from the network.
{ config, pkgs, ... }:
let
  # Debian's /usr belongs to the machine and not to what is installed on it, so that nobody mounts it there.
  install = pkgs.writeShellScriptBin "nixos-install" ''
    set -e
    sh ${./link-usr} /mnt
    mountpoint --quiet /mnt/usr || mount --bind /usr /mnt/usr
    exec ${config.system.build.nixos-install}/bin/nixos-install "$@"
  '';

  # nixos-facter needs a fork of hwinfo. This prints those parts of its report from which NixOS selects drivers for QEMU.
  facter = pkgs.writeShellScriptBin "nixos-facter" ''
    ls -d /dev/disk/by-id/* | ${pkgs.jq}/bin/jq --raw-input --null-input '{
      version: 1,
      system: "x86_64-linux",
      virtualisation: "qemu",
      hardware: { cpu: [{ vendor_name: "AuthenticAMD" }], disk: [inputs | { unix_device_names: [.], driver_modules: ["virtio_blk"] }] }
    }'
  '';
in
{
  networking.hostName = "installer";
  system.nixos.variant_id = "installer";
  system.stateVersion = "26.05";
  fileSystems."/" = {
    label = "nixos";
    fsType = "ext4";
  };
  boot.loader.grub.enable = false;
  services.openssh.enable = true;
  environment.systemPackages = [
    facter
    install
    pkgs.cpio
    (pkgs.writeShellScriptBin "reboot" "exec systemctl reboot")
  ];
  boot.supportedFilesystems = [ "zfs" ];
  boot.zfs.forceImportRoot = false;
  # Not that of any host.
  networking.hostId = "00000001";

  # It is started often, so it leaves out what takes long when emulated.
  boot.enableContainers = false;
  networking = {
    firewall.enable = false;
    resolvconf.enable = false;
  };
  security.pam.services.sshd.startSession = pkgs.lib.mkForce false;
  services.timesyncd.enable = false;
  systemd.services.suid-sgid-wrappers.enable = false;
  nix.settings.substituters = pkgs.lib.mkForce [ ];
}
