# `hatrack-disk`, which replaces a disk of the mirror or a data disk.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  inherit (lib) mkOption types;
  disks = config.hatrack.disks.replaceable;

  lineOf =
    name: disk:
    "${name} ${disk.kind} ${if disk.encrypted then "encrypted" else "plain"} ${disk.mountPoint}";
  command = pkgs.writeShellApplication {
    name = "hatrack-disk";
    runtimeInputs = [
      config.systemd.package
      pkgs.coreutils
      pkgs.cryptsetup
      pkgs.dosfstools
      pkgs.e2fsprogs
      pkgs.findutils
      pkgs.gawk
      pkgs.gptfdisk
      pkgs.jq
      pkgs.rsync
      pkgs.util-linux
    ]
    ++ lib.optional config.hatrack.zfs.enable config.boot.zfs.package;
    runtimeEnv.LAYOUT = lib.concatLines (lib.mapAttrsToList lineOf disks);
    text = builtins.readFile ./disk.sh;
  };
in
{
  _class = "nixos";

  options.hatrack.disks.replaceable = mkOption {
    type = types.attrsOf (
      types.submodule {
        options = {
          kind = mkOption {
            type = types.enum [
              "data"
              "mirror"
            ];
            description = "Whether the disk has volumes, or is a half of the mirror.";
          };
          encrypted = mkOption {
            type = types.bool;
            description = "Whether the content is under LUKS.";
          };
          mountPoint = mkOption {
            type = types.path;
            description = "Where the volumes or the ESP are mounted.";
          };
        };
      }
    );
    default = { };
    internal = true;
    description = "Disks without which the machine boots, by their names in disko. The disk layouts set this.";
  };

  config = lib.mkIf (disks != { }) {
    environment.systemPackages = [ command ];
    system.build.hatrackDisk = command;
  };
}
