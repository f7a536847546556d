# `hatrack-trial`: a new system runs on trial, and the old one returns unless the new one is kept.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  inherit (config.boot.loader) efi systemd-boot;

  bootPartition =
    if systemd-boot.xbootldrMountPoint != null then
      systemd-boot.xbootldrMountPoint
    else
      efi.efiSysMountPoint;

  trial = pkgs.writeShellApplication {
    name = "hatrack-trial";
    runtimeInputs = [
      config.nix.package
      config.systemd.package
      pkgs.coreutils
      pkgs.gnugrep
      pkgs.util-linux
    ];
    text = ''
      BOOT_PARTITION=${lib.escapeShellArg bootPartition}
      ${builtins.readFile ../packages/trial.sh}'';
  };

  # Of everything that only a boot puts to the test. It is known without a build, so that a dry run can say who reboots.
  bootHash = builtins.hashString "sha256" (
    builtins.toJSON [
      config.boot.kernelParams
      (config.system.build.initialRamdisk or null)
      (config.system.build.kernel or null)
      config.system.modulesTree
      config.system.switch.inhibitors
    ]
  );
in
{
  _class = "nixos";

  options.hatrack.trial.system = lib.mkOption {
    type = lib.types.attrsOf lib.types.anything;
    readOnly = true;
    internal = true;
    description = "Facts about the system for `nix run .#update`.";
    default = {
      inherit bootHash;
      bootsOnce = systemd-boot.enable;
      derivation = config.system.build.toplevel.drvPath;
      path = config.system.build.toplevel.outPath;
      k3s = if config.services.k3s.enable then config.services.k3s.package.version else null;
    };
  };

  config = {
    environment.systemPackages = [ trial ];
    system.systemBuilderCommands = ''
      echo ${bootHash} >$out/hatrack-boot
    '';

    # It must run in a system that gets no further than the emergency shell, so it depends on nothing but its state. It has no sandbox,
    # because it installs the boot loader.
    systemd.services.hatrack-trial = {
      description = "Time limit of the system on trial";
      wantedBy = [ "sysinit.target" ];
      conflicts = [ "shutdown.target" ];
      restartIfChanged = false;
      unitConfig = {
        ConditionPathExists = "/var/lib/hatrack-trial/trial";
        DefaultDependencies = false;
        IgnoreOnIsolate = true;
        RequiresMountsFor = "/var/lib/hatrack-trial";
      };
      serviceConfig.ExecStart = "${lib.getExe trial} resume";
    };
  };
}
