# The service and the timer with which a control plane renews the kubeconfig of the user society:USER.
{ lib, pkgs }:
{ user, unit }:
let
  access = pkgs.writeShellApplication {
    name = "hatrack-operator-access";
    runtimeInputs = [
      pkgs.coreutils
      pkgs.kubectl
      pkgs.openssl
      pkgs.systemd
    ];
    text = builtins.readFile ../packages/operator-access.sh;
  };
  folder = "hatrack-${user}";
in
{
  kubeconfig = "/var/lib/${folder}/kubeconfig";
  service = {
    description = "Certificate of the hatrack ${user}";
    after = [ "k3s.service" ];
    environment = {
      KUBECONFIG = "/etc/rancher/k3s/k3s.yaml";
      # The unit has a copy of its old certificate until it restarts.
      RESTART = unit;
      SOCIETY_USER = user;
    };
    unitConfig.StartLimitIntervalSec = 0;
    serviceConfig = import ./hardening.nix // {
      Type = "oneshot";
      ExecStart = lib.getExe access;
      # At the first boot, the API server does not answer yet.
      Restart = "on-failure";
      RestartSec = 10;
      TimeoutStartSec = 120;
      StateDirectory = folder;
      StateDirectoryMode = "0700";
      PrivateDevices = true;
      RestrictAddressFamilies = [
        "AF_INET"
        "AF_INET6"
        "AF_UNIX"
      ];
      UMask = "0077";
    };
  };
  timer = {
    description = "Renewal of the hatrack ${user}'s certificate";
    wantedBy = [ "timers.target" ];
    timerConfig = {
      OnCalendar = "daily";
      Persistent = true;
      RandomizedDelaySec = "1h";
    };
  };
}
