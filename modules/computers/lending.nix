# The queue of the jobs that idle computers run. It has a NATS server of its own, so that no lender reaches the one of repair.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  inherit (lib) mkOption types;
  cfg = config.hatrack.lending;
  host = config.networking.hostName;
  mostAccounts = 100;

  file = (pkgs.formats.toml { }).generate "hatrack-lend-queue.toml" cfg.rendered;

  keys = lib.attrValues cfg.lenders ++ lib.attrValues cfg.senders;
  # No message shows a key, because it could be a private one.
  checks =
    role:
    let
      accounts = cfg."${role}s";
      option = "hatrack.lending.${role}s";
      ofAccount = name: key: [
        {
          assertion = builtins.match "[a-z0-9][-a-z0-9]{0,31}" name != null;
          message = "${option} of ${host} has the name `${name}`: use at most 32 lower-case letters, digits and dashes, and no dash first.";
        }
        {
          assertion = builtins.match "U[A-Z2-7]{55}" key != null;
          message = "${option}.${name} of ${host} is not a public key: use the 56 characters that `hatrack-lend key ${role}` prints. They begin with U.";
        }
        {
          assertion = lib.count (other: other == key) keys == 1;
          message = "${option}.${name} of ${host} has the key of another lender or sender: give each its own, from `hatrack-lend key ${role}`.";
        }
      ];
    in
    lib.concatLists (lib.mapAttrsToList ofAccount accounts)
    ++ lib.singleton {
      assertion = lib.length (lib.attrNames accounts) <= mostAccounts;
      message = "${option} of ${host} has more than ${toString mostAccounts} entries: remove some, or enable a second queue on another host.";
    };
in
{
  _class = "nixos";

  options.hatrack.lending = {
    enable = lib.mkEnableOption "the queue of the jobs that idle computers run";

    port = mkOption {
      # The service has no capability for a lower one.
      type = types.ints.between 1024 65535;
      default = 4223;
      description = "TCP port of the queue, on all IPv4 addresses.";
    };

    lenders = mkOption {
      type = types.attrsOf types.str;
      default = { };
      example.ada-desk = "UA…";
      description = "The computers that may take jobs, each with the public key from `hatrack-lend key lender`.";
    };

    senders = mkOption {
      type = types.attrsOf types.str;
      default = { };
      example.bob = "UB…";
      description = "The people and services that may send jobs, each with the public key from `hatrack-lend key sender`.";
    };

    openFirewall = mkOption {
      type = types.bool;
      default = false;
      description = ''
        Whether to open the port on all interfaces. The queue has no TLS, so that network can read and change jobs.
        {option}`hatrack.tailnet` opens the port for its members without this option.
      '';
    };

    rendered = mkOption {
      type = types.raw;
      readOnly = true;
      internal = true;
      description = "Content of the configuration file.";
      default = {
        inherit (cfg) lenders senders;
        listen = "0.0.0.0:${toString cfg.port}";
      };
    };
  };

  config = lib.mkIf cfg.enable {
    assertions = checks "lender" ++ checks "sender";

    networking.firewall.allowedTCPPorts = lib.optional cfg.openFirewall cfg.port;

    systemd.services.hatrack-lend-queue = {
      description = "hatrack: the queue of jobs for idle computers";
      wantedBy = [ "multi-user.target" ];
      path = [ pkgs.nats-server ];
      unitConfig.StartLimitIntervalSec = 0;
      serviceConfig = import ../../lib/hardening.nix // {
        Type = "notify";
        ExecStart = "${lib.getExe pkgs.hatrack-lend} queue ${file} --state-directory /var/lib/hatrack-lend-queue";
        Restart = "always";
        RestartSec = 5;
        StateDirectory = "hatrack-lend-queue";
        StateDirectoryMode = "0700";

        DynamicUser = true;
        PrivateDevices = true;
        PrivateUsers = true;
        # nats-server lists the addresses of the machine with netlink.
        RestrictAddressFamilies = [
          "AF_INET"
          "AF_INET6"
          "AF_NETLINK"
          "AF_UNIX"
        ];
        UMask = "0077";
      };
    };
  };
}
