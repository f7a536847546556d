# The machine that nixos-anywhere installs from, in place of its own installer, which comes from the network.
{ config, pkgs, ... }:
let
  # Debian's /usr belongs to the machine and not to what is installed on it, so that nobody mounts it there.
  install = pkgs.writeShellScriptBin "nixos-install" ''
    set -e
    cd /mnt
    mkdir -p etc lib64 usr
    ln -sfn usr/lib lib
    ln -sfn /usr/lib/x86_64-linux-gnu/ld-linux-x86-64.so.2 lib64/
    ln -sfn /usr/alternatives etc/alternatives
    mountpoint --quiet usr || mount --bind /usr usr
    exec ${config.system.build.nixos-install}/bin/nixos-install "$@"
  '';
in
{
  networking.hostName = "installer";
  system.nixos.variant_id = "installer";
  services.openssh.enable = true;
  environment.systemPackages = [
    install
    pkgs.cpio
    (pkgs.writeShellScriptBin "reboot" "exec systemctl reboot")
  ];
  boot.supportedFilesystems = [ "zfs" ];
  # Not that of any host.
  networking.hostId = "00000001";

  # It is started often, so it leaves out what takes long when emulated.
  boot.enableContainers = false;
  networking = {
    firewall.enable = false;
    resolvconf.enable = false;
    useDHCP = false;
    interfaces.eth0.ipv4.addresses = pkgs.lib.singleton {
      address = "10.0.2.15";
      prefixLength = 24;
    };
  };
  systemd.targets.network.wantedBy = [ "multi-user.target" ];
  security.pam.services.sshd.startSession = pkgs.lib.mkForce false;
  services.logrotate.enable = false;
  services.timesyncd.enable = false;
  systemd.services.suid-sgid-wrappers.enable = false;
  nix.settings.substituters = pkgs.lib.mkForce [ ];
}
