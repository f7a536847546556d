# Checks the names of disks. A name such as /dev/sda depends on the order in which the kernel finds the disks.
{
  config,
  lib,
  ...
}:
let
  disks = config.disko.devices.disk;
  byPosition = lib.filterAttrs (_: disk: !lib.hasPrefix "/dev/disk/by-id/" disk.device) disks;
  partitions = lib.filterAttrs (
    _: disk: builtins.match "/dev/disk/by-id/.*-part[0-9]+" disk.device != null
  ) disks;
  unnamed = lib.filterAttrs (_: disk: lib.hasSuffix "/REPLACE-ME" disk.device) disks;
  disksOfPeers = lib.concatMap (peer: peer.disks or [ ]) (
    lib.attrValues (removeAttrs config.hatrack.cluster.hosts [ config.hatrack.host.name ])
  );
  namesOf = device: lib.attrNames (lib.filterAttrs (_: disk: disk.device == device) disks);
  sharing = lib.unique (
    lib.filter (names: lib.length names > 1) (map (disk: namesOf disk.device) (lib.attrValues disks))
  );

  # A disk that is missing in the hardware report is a warning, not an error: the firmware can hide a disk from the installer, and the
  # report does not have a disk that was replaced since.
  report = config.hardware.facter.reportPath;
  reported = lib.optionals (report != null) ((lib.importJSON report).hardware.disk or [ ]);
  namesInReport = lib.concatMap (disk: disk.unix_device_names or [ ]) reported;
  idsInReport = lib.concatMap (
    disk: lib.take 1 (lib.filter (lib.hasPrefix "/dev/disk/by-id/") (disk.unix_device_names or [ ]))
  ) reported;
  unreported = lib.filterAttrs (_: disk: !lib.elem disk.device namesInReport) disks;

  # File systems and swap that are not from a layout. Stable names are in subfolders of /dev, such as disk, mapper or zvol.
  isPosition =
    device: device != null && builtins.match "/dev/(sd|hd|vd|xvd|nvme|mmcblk)[^/]*" device != null;
  mounted =
    lib.mapAttrsToList (place: mount: {
      option = "fileSystems.\"${place}\".device";
      inherit (mount) device;
    }) config.fileSystems
    ++ map (swap: {
      option = "swapDevices";
      inherit (swap) device;
    }) config.swapDevices;

  # The placeholder for a missing root file system. With it, the assertion below is the only error, in place of several of NixOS.
  nothing = "/dev/disk/by-id/REPLACE-ME";
  isUnlaid = config.fileSystems."/".device == nothing;
in
{
  _class = "nixos";

  options.hatrack.disks.requireIds = lib.mkOption {
    type = lib.types.bool;
    default = true;
    internal = true;
    description = "Whether disks must be named by their id. disko's own tests use names such as /dev/vda.";
  };

  config = {
    # Any other definition wins, even the default of an option.
    fileSystems."/" = lib.mkOverride 2000 {
      device = nothing;
      fsType = "none";
    };
    boot.loader.grub.enable = lib.mkIf isUnlaid (lib.mkDefault false);

    assertions = [
      {
        assertion = !isUnlaid;
        message = "${config.networking.hostName} has no disk layout: add disks.single-disk { device = \"/dev/disk/by-id/…\"; } or disks.zfs-mirror to its modules, or set fileSystems.\"/\" yourself.";
      }
    ]
    ++ lib.optionals config.hatrack.disks.requireIds (
      lib.mapAttrsToList (name: disk: {
        assertion = false;
        message = "disko.devices.disk.${name}.device of ${config.networking.hostName} is ${disk.device}, which may be another disk after the next boot: use its name in /dev/disk/by-id (ls -l /dev/disk/by-id).";
      }) byPosition
      ++ lib.mapAttrsToList (name: disk: {
        assertion = false;
        message = "disko.devices.disk.${name}.device of ${config.networking.hostName} is ${disk.device}, a partition: name the whole disk, without -part.";
      }) partitions
      ++ lib.mapAttrsToList (name: disk: {
        assertion = !lib.elem disk.device disksOfPeers;
        message = "disko.devices.disk.${name}.device of ${config.networking.hostName} is ${disk.device}, which is also a disk of another host: name a disk of this machine.";
      }) (removeAttrs disks (lib.attrNames (unnamed // byPosition)))
      ++ lib.mapAttrsToList (name: _: {
        assertion = false;
        message = "disko.devices.disk.${name}.device of ${config.networking.hostName} is not filled in: replace REPLACE-ME with the name of the disk (ls -l /dev/disk/by-id on the machine).";
      }) unnamed
      ++ map (names: {
        assertion = false;
        message = "${disks.${lib.head names}.device} of ${config.networking.hostName} is used twice, by disko.devices.disk.${lib.concatStringsSep " and disko.devices.disk." names}: one would erase the other. Name another disk for one of them.";
      }) sharing
      ++ map (mount: {
        assertion = !isPosition mount.device;
        message = "${mount.option} of ${config.networking.hostName} is ${toString mount.device}, which may be another disk after the next boot: use a name in /dev/disk.";
      }) mounted
    );

    warnings = lib.optionals (config.hatrack.disks.requireIds && idsInReport != [ ]) (
      lib.mapAttrsToList (
        name: disk:
        "disko.devices.disk.${name}.device of ${config.networking.hostName} is ${disk.device}, which is not in its hardware report: the report has ${lib.concatStringsSep " and " idsInReport}. Correct the name or, if the disk is newer than the report, make a new report (nixos-facter)."
      ) unreported
    );

    disko.tests.extraConfig.hatrack.disks.requireIds = false;
  };
}
