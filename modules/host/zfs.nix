# ZFS. The disk layouts on ZFS enable it.
{
  config,
  lib,
  ...
}:
let
  cfg = config.hatrack.zfs;
in
{
  _class = "nixos";

  options.hatrack.zfs = {
    enable = lib.mkEnableOption "ZFS with regular scrubs and trims; the disk layouts on ZFS set it";

    arcMax = lib.mkOption {
      type = lib.types.nullOr lib.types.ints.positive;
      default = null;
      example = 4 * 1024 * 1024 * 1024;
      description = "Maximum size of the ZFS cache in memory, in bytes. With `null`, ZFS decides.";
    };
  };

  config = lib.mkIf cfg.enable {
    assertions = [
      {
        assertion = config.networking.hostId != null;
        message = "networking.hostId of ${config.networking.hostName} is not set: ZFS needs it to recognize pools that belong to another machine. Set it to eight hexadecimal digits (head -c4 /dev/urandom | od -A none -t x4).";
      }
    ];

    boot = {
      supportedFilesystems = [ "zfs" ];
      # A person must decide about a pool that another machine used last.
      zfs.forceImportRoot = false;
      kernelParams = lib.optional (cfg.arcMax != null) "zfs.zfs_arc_max=${toString cfg.arcMax}";
    };
    services.zfs = {
      autoScrub.enable = true;
      trim.enable = true;
    };
  };
}
