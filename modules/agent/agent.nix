# The agent, an unprivileged service without capabilities.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  inherit (lib) mkOption types;
  cfg = config.hatrack.agent;
  toml = pkgs.formats.toml { };

  expected = lib.filterAttrs (_: count: count != null) cfg.expects;
  nvidia = config.hatrack.gpu.isNvidia;

  port = lib.toInt (lib.last (lib.splitString ":" cfg.settings.listen));

  secretPath = import ../../lib/secret-path.nix { inherit lib; };
  checked = import ../../lib/checked-config.nix { inherit lib pkgs; };

  credentials = import ../../lib/credentials.nix { inherit config lib; } {
    inherit (cfg) settings;
    unit = "hatrack-agent";
    files = [
      "api.ca"
      "api.certificate"
      "api.key"
      "api.kubeconfig"
    ];
  };

  # polkit gets only the name of the unit: nothing but this regular expression keeps the agent from other units.
  polkitRule = ''
    polkit.addRule(function(action, subject) {
      if (action.id == "org.freedesktop.systemd1.manage-units" &&
          subject.user == "hatrack" &&
          /^hat@[a-z0-9]([-a-z0-9]*[a-z0-9])?\.target$/.test(action.lookup("unit")) &&
          ["start", "stop"].indexOf(action.lookup("verb")) >= 0) {
        return polkit.Result.YES;
      }
    });
  '';

  migMonitor = pkgs.writeShellApplication {
    name = "hatrack-mig-monitor";
    runtimeInputs = [ pkgs.coreutils ];
    text = builtins.readFile ./mig-monitor.sh;
  };

  # The operator gives a node this many seconds to stop a hat, then moves the hat to another node.
  stopTimeout = 30;
  wearers = lib.filterAttrs (
    _: service: lib.any isHat (service.partOf ++ service.wantedBy)
  ) config.systemd.services;
  isHat = unit: builtins.match "hat@.+\\.target" unit != null;
  hatsOf = service: lib.filter isHat (lib.unique (service.partOf ++ service.wantedBy));
  stopsInTime =
    service:
    let
      timeout = service.serviceConfig.TimeoutStopSec or null;
    in
    lib.isInt timeout && timeout <= stopTimeout;
in
{
  _class = "nixos";

  options.hatrack.agent = {
    enable =
      lib.mkEnableOption "the agent, which discovers the hardware of the machine and registers it in the cluster"
      // {
        default = true;
      };

    package = lib.mkPackageOption pkgs "hatrack-agent" { };

    expects = lib.genAttrs [ "gpus" "phones" "accelerators" ] (
      kind:
      mkOption {
        type = types.nullOr (types.ints.between 0 256);
        default = null;
        description = "Expected number of usable ${
          if kind == "gpus" then "GPUs" else kind
        }. If there are fewer, the condition `AsExpected` of the node is false.";
      }
    );

    settings = mkOption {
      type = types.submodule {
        freeformType = import ../../lib/toml-type.nix { inherit lib; };
        options.listen = mkOption {
          type = types.strMatching ".+:[0-9]+";
          default = if cfg.metricsFor == [ ] then "127.0.0.1:9470" else "[::]:9470";
          defaultText = lib.literalMD "loopback, or all addresses if {option}`hatrack.agent.metricsFor` is set";
          description = "Address and port of `/metrics`, `/healthz` and `/readyz`.";
        };
      };
      default = { };
      example = {
        discovery.full-pass = "10m";
      };
      description = "Further settings in `/etc/hatrack/agent.toml`.";
    };

    metricsFor = mkOption {
      type = types.listOf (types.strMatching "[0-9a-fA-F.:]+(/[0-9]+)?");
      default = [ ];
      example = [ "10.0.0.20" ];
      description = "Addresses that may read the metrics. The firewall refuses all others, including pods of this machine. If the list is empty, the metrics are only available on loopback. The host with {option}`hatrack.monitoring.enable` is added by itself.";
    };
  };

  config = lib.mkIf cfg.enable {
    assertions = [
      {
        assertion =
          cfg.settings.api.kubeconfig or null == null || secretPath.check cfg.settings.api.kubeconfig;
        message = "hatrack.agent.settings.api.kubeconfig of ${config.networking.hostName} must be a path outside the Nix store, which every user can read: set it to a file on the machine, as a string.";
      }
    ]
    ++ lib.mapAttrsToList (name: service: {
      assertion = stopsInTime service;
      message = "systemd.services.${name}.serviceConfig.TimeoutStopSec must be a number of seconds, at most ${toString stopTimeout}: the service belongs to ${toString (hatsOf service)}, and after that time the hat may start on another machine.";
    }) wearers;

    hatrack.agent.settings = {
      inherit (config.hatrack.host) name class;
    }
    // lib.optionalAttrs (config.hatrack.host.profile != null) {
      inherit (config.hatrack.host) profile;
    }
    // lib.optionalAttrs (expected != { }) { expects = expected; };

    environment.etc."hatrack/agent.toml".source = checked cfg.package (
      toml.generate "agent.toml" credentials.settings
    );
    hatrack.secrets.paths = lib.mapAttrs' (
      file: lib.nameValuePair "hatrack.agent.settings.${file}"
    ) credentials.named;

    users.users.hatrack = {
      isSystemUser = true;
      group = "hatrack";
      description = "hatrack agent";
    };
    users.groups.hatrack = { };

    systemd.services.hatrack-agent = {
      description = "hatrack agent";
      wantedBy = [ "multi-user.target" ];
      wants = [ "network-online.target" ];
      # Not after k3s: the agent must also report a machine whose Kubernetes is broken.
      after = [
        "network-online.target"
        "nvidia-persistenced.service"
      ];
      restartTriggers = [ config.environment.etc."hatrack/agent.toml".source ];
      unitConfig.StartLimitIntervalSec = 0;
      serviceConfig = import ../../lib/hardening.nix // {
        ExecStart = "${lib.getExe cfg.package} run --config /etc/hatrack/agent.toml";
        ExecReload = "${lib.getExe' pkgs.coreutils "kill"} -HUP $MAINPID";
        Type = "notify";
        WatchdogSec = 60;
        Restart = "always";
        RestartSec = 5;
        # Hats continue when the agent stops: an update must not end them. At a shutdown, systemd stops their targets.

        User = "hatrack";
        Group = "hatrack";
        StateDirectory = "hatrack";
        StateDirectoryMode = "0750";
        RuntimeDirectory = "hatrack/hats";
        # The services of the hats read these files, also while the agent restarts.
        RuntimeDirectoryPreserve = true;
        UMask = "0027";

        # Only root can read the UUID. On a board without SMBIOS, the agent gets an empty line and uses the serial number.
        LoadCredential = [ "product_uuid:/sys/class/dmi/id/product_uuid" ] ++ credentials.LoadCredential;
        SetCredential = [ "product_uuid:\\n" ] ++ credentials.SetCredential;

        # The agent discovers devices through sysfs. Only NVML needs device nodes: nvidiactl, nvidia-uvm, one for each GPU, and
        # nvidia-caps for the events of single MIG instances.
        DeviceAllow = lib.mkIf nvidia "char-nvidia* rw";
        # For libnvidia-ml.so.1, which is part of the driver.
        Environment = lib.mkIf nvidia "LD_LIBRARY_PATH=/run/opengl-driver/lib";

        # It is unknown whether the libraries of the driver work with this restriction.
        MemoryDenyWriteExecute = !nvidia;
        # Netlink is for the kernel's hotplug events, the Unix socket for systemd.
        RestrictAddressFamilies = [
          "AF_INET"
          "AF_INET6"
          "AF_NETLINK"
          "AF_UNIX"
        ];
      };
    };

    system.build = lib.mkIf nvidia { inherit migMonitor; };
    systemd.services.hatrack-mig-monitor = lib.mkIf nvidia {
      description = "Device node through which the hatrack agent sees errors of MIG instances";
      documentation = [
        "https://docs.nvidia.com/datacenter/tesla/mig-user-guide/device-nodes-and-capabilities.html"
      ];
      # The numbers of the devices can change each time the driver is loaded.
      wantedBy = [ "hatrack-agent.service" ];
      before = [ "hatrack-agent.service" ];
      after = [ "nvidia-persistenced.service" ];
      # Drivers before 450 have no MIG.
      unitConfig.ConditionPathExists = "/proc/driver/nvidia-caps/mig-minors";
      serviceConfig = import ../../lib/hardening.nix // {
        ExecStart = lib.getExe migMonitor;
        Type = "oneshot";
        CapabilityBoundingSet = "CAP_MKNOD";
        DeviceAllow = "char-nvidia-caps m";
        IPAddressDeny = "any";
        PrivateNetwork = true;
        RestrictAddressFamilies = "none";
      };
    };

    systemd.targets."hat@" = {
      description = "Hat %i";
    };

    security.polkit = {
      enable = true;
      extraConfig = polkitRule;
    };

    networking.firewall.extraCommands = lib.mkIf (cfg.metricsFor != [ ]) (
      import ../../lib/metrics-firewall.nix { inherit lib; } port cfg.metricsFor
    );
  };
}
