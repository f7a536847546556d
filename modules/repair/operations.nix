# Operations: each one that is enabled becomes a template unit of root. What has no unit, no key can order.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  inherit (lib) mkOption types;
  inherit (config.hatrack)
    agent
    cluster
    host
    k3s
    ;
  cfg = config.hatrack.ops;
  ops = import ../../lib/ops.nix { inherit config lib; };
  enabled = lib.filterAttrs (_: operation: operation.enable) cfg.operations;

  option =
    type: default: description:
    mkOption { inherit type default description; };
  operation.options = {
    enable = lib.mkEnableOption "this operation";
    arguments =
      option (types.listOf ops.types.glob) [ ]
        "Patterns of the arguments that the operation takes.";
    script = mkOption {
      type = types.str;
      description = "Bash that root runs, with the argument as `$1`. It can call `skip`, `fail`, `say` and `within`, and define `undo`.";
    };
    path = option (types.listOf types.package) [ ] "Programs for the script.";
    environment = option (types.attrsOf types.str) { } "Variables for the script.";
    limit = {
      count = option types.ints.positive 3 "How often signers can start the operation within `per`.";
      per =
        option (types.strMatching "[1-9][0-9]*[smh]") "1h"
          "Period of `count`. Only time in which the machine runs counts.";
    };
    timeout = option types.str "15min" "Time after which it is stopped and has failed.";
    reboots = option types.bool false "Whether the next boot is its success.";
    disruptive =
      option types.bool false
        "Whether it takes a machine out of service. Keepers order such operations one at a time.";
  };

  serves = k3s.enable && k3s.role == "server";
  otherServers = lib.filter (peer: peer.class == "control-plane" && peer.name != host.name) (
    lib.attrValues cluster.hosts
  );
  url =
    { address, ... }: "https://${if lib.hasInfix ":" address then "[${address}]" else address}:6443";

  builtIn = {
    restart.environment = {
      STEADY = "60";
    }
    // lib.optionalAttrs serves { API_UNIT = "k3s.service"; };
    reboot = {
      arguments = [ "now" ];
      limit = {
        count = 1;
        per = "6h";
      };
      reboots = true;
      disruptive = true;
      environment = lib.optionalAttrs serves {
        NODE = host.name;
        OTHER_SERVERS = toString (map url (lib.filter (peer: peer.address != null) otherServers));
        SERVERS = toString (lib.length otherServers + 1);
      };
    };
    rollback = {
      arguments = [ "*" ];
      limit = {
        count = 2;
        per = "24h";
      };
      timeout = "30min";
      disruptive = true;
      environment = lib.optionalAttrs agent.enable {
        AGENT = lib.concatStringsSep "/" (
          builtins.match "[[]?([^][]+)[]]?:([0-9]+)" cfg.settings.agent.address
        );
      };
    };
    drain = {
      arguments = [ "*" ];
      disruptive = true;
      environment.DRAIN_TIME = "10m";
    };
    uncordon = {
      arguments = [ "*" ];
      limit.count = 10;
    };
    usb-cycle.arguments = [ "*" ];
    token = {
      arguments = [ "*" ];
      environment = {
        CLASSES = toString (lib.mapAttrsToList (name: peer: "${name}=${peer.class}") cluster.hosts);
        SERVER = toString k3s.url;
        TOKENS = "/var/lib/hatrack-tokens";
      };
    };
  };

  runner = pkgs.writeShellApplication {
    name = "hatrack-operation";
    runtimeInputs = [
      config.system.build.hatrackTrial
      pkgs.hatrack
      pkgs.jq
      pkgs.util-linux
    ]
    ++ lib.optional serves pkgs.kubectl;
    text = builtins.readFile ./operation.sh;
  };

  unit = name: operation: {
    description = "hatrack: operation ${name}:%I";
    inherit (operation) path;
    environment =
      lib.optionalAttrs serves {
        KUBECONFIG = "/etc/rancher/k3s/k3s.yaml";
        KUBECACHEDIR = "/run/hatrack-kubectl";
      }
      // operation.environment
      // {
        ARGUMENTS = toString operation.arguments;
      };
    # A switch must neither end an operation nor run it again.
    restartIfChanged = false;
    unitConfig = ops.unlessStopped // {
      X-StopOnRemoval = false;
      StartLimitIntervalSec = 0;
    };
    serviceConfig = {
      ExecStart = "${lib.getExe runner} ${pkgs.writeText "hatrack-op-${name}.sh" operation.script} %I";
      Type = "oneshot";
      TimeoutStartSec = operation.timeout;
      # The time for `undo`.
      TimeoutStopSec = "5min";
      # systemd keeps exit status and status text until hatrack-apply has read them. 75 is `skip`.
      RemainAfterExit = true;
      NotifyAccess = "all";
      SuccessExitStatus = 75;
    };
  };
in
{
  _class = "nixos";

  options.hatrack.ops.operations = mkOption {
    type = types.attrsOf (types.submodule operation);
    default = { };
    example = {
      restart = {
        enable = true;
        arguments = [ "k3s.service" ];
      };
    };
    description = "The operations that can be ordered on this machine. `restart`, `reboot`, `rollback`, `drain`, `uncordon`, `usb-cycle` and `token` are defined, and off.";
  };

  config = lib.mkIf cfg.enable {
    assertions = lib.concatLists (
      lib.mapAttrsToList (name: operation: [
        {
          assertion = operation.arguments != [ ];
          message = "hatrack.ops.operations.${name}.arguments of ${host.name} is empty: list what it may be ordered for.";
        }
        {
          assertion =
            lib.elem name [
              "drain"
              "token"
              "uncordon"
            ]
            -> serves;
          message = "hatrack.ops.operations.${name} is enabled on ${host.name}, which runs no control plane: enable it on a server.";
        }
      ]) enabled
    );

    hatrack.ops = {
      operations = lib.mapAttrs (
        name: defaults:
        lib.mapAttrsRecursive (_: lib.mkDefault) (
          defaults // { script = builtins.readFile ./operations/${name}.sh; }
        )
      ) builtIn;
      settings.operations = lib.mapAttrs (_: operation: {
        inherit (operation)
          arguments
          disruptive
          limit
          reboots
          ;
      }) enabled;
    };

    systemd.services = lib.mapAttrs' (
      name: operation: lib.nameValuePair "hatrack-op-${name}@" (unit name operation)
    ) enabled;
  };
}
