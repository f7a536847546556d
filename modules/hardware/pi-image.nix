# The SD card image of a Raspberry Pi: `nix build .#nixosConfigurations.NAME.config.system.build.sdImage`.
#
# The card has the complete system of the host. The agent registers the machine as soon as it has a network.
{
  config,
  lib,
  modulesPath,
  options,
  ...
}:
let
  hasFirmware = options ? hardware.raspberry-pi.firmware;
in
{
  _class = "nixos";

  imports = [ "${modulesPath}/installer/sd-card/sd-image-aarch64.nix" ];

  config = lib.mkMerge [
    {
      image.baseName = lib.mkForce "hatrack-${config.networking.hostName}";
      sdImage = {
        compressImage = lib.mkDefault true;
        # In MiB. The firmware of all boards has to fit twice, because a switch writes the new one next to the old.
        firmwareSize = lib.mkDefault 128;
      };

      # The image module enables all file systems, but ZFS often does not support the kernel of the board yet.
      boot.supportedFilesystems.zfs = lib.mkForce false;
    }

    # nixos-hardware replaces the firmware of the image with that of the board, and adds U-Boot only on request.
    (lib.optionalAttrs hasFirmware {
      hardware.raspberry-pi.firmware = {
        uboot.enable = lib.mkDefault true;
        # Each switch writes the firmware, and so does hatrack-trial before a reboot, because a new kernel needs its own device trees.
        enable = lib.mkDefault true;
      };
      fileSystems."/boot/firmware".options = lib.mkForce [
        "nofail"
        "umask=0077"
      ];

      # The build of the initrd fails on a module that the kernel of the board lacks. The image module asks for the drivers of all ARM
      # boards, and the systemd initrd for tpm-crb, which needs ACPI.
      hardware.enableAllHardware = lib.mkForce false;
      boot.initrd.systemd.tpm2.enable = lib.mkDefault false;
      # The drivers of the boards need firmware.
      hardware.enableRedistributableFirmware = lib.mkDefault true;
    })
  ];
}
