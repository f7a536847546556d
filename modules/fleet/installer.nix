# The system that `nix run .#netboot` starts. It runs in memory, describes the machine, and waits for ssh. It changes no disk.
{
  lib,
  modulesPath,
  pkgs,
  ...
}:
let
  report = pkgs.writeShellApplication {
    name = "hatrack-report";
    runtimeInputs = [
      pkgs.bash
      pkgs.curl
      pkgs.diffutils
      pkgs.gawk
      pkgs.hatrack
      pkgs.jq
      pkgs.nixos-facter
      pkgs.util-linux
    ];
    text = builtins.readFile ./report.sh;
  };
in
{
  _class = "nixos";

  imports = [ (modulesPath + "/installer/netboot/netboot-minimal.nix") ];

  # Some network cards need firmware, which the minimal image leaves out.
  hardware.enableRedistributableFirmware = lib.mkForce true;
  environment.systemPackages = [ pkgs.nixos-facter ];
  services.openssh.settings = {
    KbdInteractiveAuthentication = false;
    PasswordAuthentication = false;
  };

  systemd.services.hatrack-report = {
    description = "Report of this machine to hatrack's netboot server";
    wantedBy = [ "multi-user.target" ];
    after = [ "sshd.service" ];
    serviceConfig = {
      ExecStart = "${lib.getExe report} ${../../packages/look.sh}";
      Restart = "on-failure";
    };
  };
}
