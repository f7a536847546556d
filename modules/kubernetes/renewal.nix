# Renews the certificates of k3s, which last a year, on a machine whose k3s has not restarted for that long.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  dataFlag = builtins.match ".*--data-dir[= ]+([^ ]+).*" (toString config.services.k3s.extraFlags);

  renew = pkgs.writeShellApplication {
    name = "hatrack-k3s-renewal";
    runtimeInputs = [
      config.systemd.package
      pkgs.coreutils
      pkgs.openssl
    ];
    text = builtins.readFile ./renewal.sh;
  };
in
{
  _class = "nixos";

  config = lib.mkIf config.hatrack.k3s.enable {
    systemd.services.hatrack-k3s-renewal = {
      description = "Renewal of the certificates of k3s";
      environment.DATA = if dataFlag == null then "/var/lib/rancher/k3s" else lib.head dataFlag;
      serviceConfig = import ../../lib/hardening.nix // {
        Type = "oneshot";
        ExecStart = lib.getExe renew;
        IPAddressDeny = "any";
        PrivateDevices = true;
        PrivateNetwork = true;
        RestrictAddressFamilies = "AF_UNIX";
      };
    };

    systemd.timers.hatrack-k3s-renewal = {
      wantedBy = [ "timers.target" ];
      timerConfig = {
        OnCalendar = "daily";
        # Servers that were installed together are due on the same day.
        RandomizedDelaySec = "23h";
      };
    };
  };
}
