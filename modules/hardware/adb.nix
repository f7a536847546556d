# The adb server of the machine. Its key never changes, so that each phone has to trust it only once.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  inherit (lib) mkOption types;
  cfg = config.hatrack.adb;

  secretPath = import ../../lib/secret-path.nix { inherit lib; };
in
{
  _class = "nixos";

  options.hatrack.adb = {
    enable = lib.mkEnableOption "the adb server as a service on loopback";

    package = lib.mkPackageOption pkgs "android-tools" { };

    keyFile = mkOption {
      type = types.nullOr secretPath;
      default = null;
      description = ''
        File on the machine with the private key that the phones trust. If {option}`hatrack.secrets.file` is set, the
        default is its secret `adb-key`.
      '';
    };

    phones = mkOption {
      type = types.listOf (types.strMatching "[]A-Za-z0-9.:[-]+");
      default = [ ];
      example = [
        "10.0.0.7"
        "10.0.0.8:5556"
      ];
      description = "Addresses of phones on the network, which the agent keeps connected. The default port is 5555.";
    };

    port = mkOption {
      type = types.port;
      default = 5037;
      description = "Port of the server on loopback.";
    };
  };

  config = lib.mkIf cfg.enable {
    assertions = [
      {
        assertion = cfg.keyFile != null;
        message = "hatrack.adb.keyFile of ${config.networking.hostName} is not set: with a new key, a person would have to confirm it on each phone again. Set hatrack.secrets.file to a sops file with the secret adb-key, or set keyFile to a file on the machine.";
      }
    ];

    sops.secrets = lib.mkIf (config.hatrack.secrets.file != null) {
      adb-key.restartUnits = [ "adb.service" ];
    };

    hatrack.secrets = {
      asked.adb-key = null;
      paths."hatrack.adb.keyFile" = cfg.keyFile;
    };

    hatrack.adb.keyFile = lib.mkIf (config.hatrack.secrets.file != null) (
      lib.mkDefault config.sops.secrets.adb-key.path
    );
    hatrack.agent.settings.adb = {
      server = "127.0.0.1:${toString cfg.port}";
      phones = lib.mkIf (cfg.phones != [ ]) cfg.phones;
    };

    users.users.adb = {
      isSystemUser = true;
      group = "adb";
      description = "adb server";
    };
    users.groups.adb = { };
    environment.systemPackages = [ cfg.package ];

    systemd.services.adb = {
      description = "adb server";
      wantedBy = [ "multi-user.target" ];
      after = [ "network.target" ];
      serviceConfig = import ../../lib/hardening.nix // {
        # The key must be adb's own, not one of ADB_VENDOR_KEYS: adb signs with those too, but asks phones to trust only the
        # public half of its own key. (AOSP, packages/modules/adb/client/auth.cpp)
        ExecStartPre = "${lib.getExe' pkgs.coreutils "ln"} --symbolic --force --no-dereference %d/adbkey /var/lib/adb/.android/adbkey";
        # adb accepts only the name `localhost` here, and exits if it gets an address. (AOSP, packages/modules/adb/socket_spec.cpp)
        ExecStart = "${lib.getExe' cfg.package "adb"} -L tcp:localhost:${toString cfg.port} server nodaemon";
        Restart = "always";
        RestartSec = 2;
        User = "adb";
        Group = "adb";
        StateDirectory = "adb adb/.android";
        StateDirectoryMode = "0700";
        LoadCredential = "adbkey:${toString cfg.keyFile}";
        Environment = "HOME=/var/lib/adb";

        # adb opens the USB devices of the phones itself.
        DeviceAllow = "char-usb_device rw";
        # libusb detects hotplug through netlink. Phones on the network use TCP.
        RestrictAddressFamilies = [
          "AF_INET"
          "AF_INET6"
          "AF_NETLINK"
          "AF_UNIX"
        ];
      };
    };

    # systemd's own rules give phones to the user at the console, and a server has none. These rules recognize phones of all vendors
    # by their USB interface: ff/42/01 is adb, dc/02/01 adb over a debug cable, ff/42/03 fastboot (AOSP, packages/modules/adb/adb.h).
    services.udev.extraRules = ''
      SUBSYSTEM=="usb", ENV{DEVTYPE}=="usb_device", ENV{ID_USB_INTERFACES}=="*:ff4201:*", GROUP="adb", MODE="0660"
      SUBSYSTEM=="usb", ENV{DEVTYPE}=="usb_device", ENV{ID_USB_INTERFACES}=="*:dc0201:*", GROUP="adb", MODE="0660"
      SUBSYSTEM=="usb", ENV{DEVTYPE}=="usb_device", ENV{ID_USB_INTERFACES}=="*:ff4203:*", GROUP="adb", MODE="0660"
    '';
  };
}
