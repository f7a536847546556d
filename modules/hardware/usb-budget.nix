# The number of phones that the USB controllers can take, and hubs whose ports can be switched off.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  inherit (lib) mkOption types;
  cfg = config.hatrack.usb;
  phones = config.hatrack.agent.expects.phones;
  # A phone that hangs recovers when its port is switched off and on. Since Linux 6.0, uhubctl uses the file `disable` of the port in
  # sysfs: with the device node alone, the kernel would switch the port on again within seconds. (mvp/uhubctl, README)
  hubRule =
    id:
    let
      coreutils = lib.getExe' pkgs.coreutils;
      ports = "%S%p/*/*-port*/disable";
      open = "${coreutils "chgrp"} -f adb ${ports}; ${coreutils "chmod"} -f g+w ${ports}; true";
    in
    lib.concatStringsSep ", " [
      ''SUBSYSTEM=="usb", DRIVER=="usb"''
      ''ATTR{idVendor}=="${lib.head (lib.splitString ":" id)}", ATTR{idProduct}=="${lib.last (lib.splitString ":" id)}"''
      ''GROUP="adb", MODE="0660", RUN+="${pkgs.runtimeShell} -c '${open}'"''
    ];
in
{
  _class = "nixos";

  options.hatrack.usb = {
    enable = lib.mkEnableOption "settings for many USB devices on one machine";

    controllers = mkOption {
      type = types.ints.positive;
      default = 1;
      description = "Number of xHCI controllers that the phones are connected to (`lspci -d ::0c03`).";
    };

    phonesPerController = mkOption {
      type = types.ints.positive;
      default = 30;
      description = ''
        Maximum number of phones on one controller. The controllers of desktop boards fail at 30 to 45 phones, because hubs need
        slots too and each phone needs several endpoints.
      '';
    };

    switchedHubs = mkOption {
      type = types.listOf (types.strMatching "[0-9a-f]{4}:[0-9a-f]{4}");
      default = [ ];
      example = [ "2109:2817" ];
      description = "Ids of hubs whose ports can be switched off, as `lsusb` shows them. The group `adb` can switch these ports with uhubctl.";
    };
  };

  config = lib.mkIf cfg.enable {
    assertions = [
      {
        assertion = phones == null || phones <= cfg.controllers * cfg.phonesPerController;
        message = "hatrack.agent.expects.phones of ${config.networking.hostName} is ${toString phones}, but its USB controllers take at most ${
          toString (cfg.controllers * cfg.phonesPerController)
        } phones (${toString cfg.controllers} × ${toString cfg.phonesPerController}): add controllers and raise hatrack.usb.controllers, or distribute the phones over several hosts.";
      }
    ];

    # Autosuspend disconnects phones.
    boot.kernelParams = [ "usbcore.autosuspend=-1" ];

    environment.systemPackages = [
      pkgs.uhubctl
      pkgs.usbutils
    ];
    users.groups.adb = { };
    services.udev.extraRules = lib.mkIf (cfg.switchedHubs != [ ]) (
      lib.concatLines (map hubRule cfg.switchedHubs)
    );
  };
}
