# The operator, which assigns hats to machines. Each control-plane machine runs one, and one of them leads.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  inherit (lib) mkOption types;
  cfg = config.hatrack.operator;
  toml = pkgs.formats.toml { };
  checked = import ../../lib/checked-config.nix { inherit lib pkgs; };

  secretPath = import ../../lib/secret-path.nix { inherit lib; };
  secretFiles = [
    {
      name = "api.kubeconfig";
      value = cfg.settings.api.kubeconfig or null;
    }
    {
      name = "nats.credentials";
      value = cfg.settings.nats.credentials or null;
    }
  ];

  credentials = import ../../lib/credentials.nix { inherit config lib; } {
    inherit (cfg) settings;
    unit = "hatrack-operator";
    files = [
      "api.kubeconfig"
      "nats.certificate-authority"
      "nats.credentials"
    ];
    always = [ "nats.credentials" ];
  };

  access = import ../../lib/client-certificate.nix { inherit lib pkgs; } {
    user = "operator";
    unit = "hatrack-operator.service";
  };
in
{
  _class = "nixos";

  options.hatrack.operator = {
    enable = lib.mkEnableOption "the operator, which assigns hats to machines" // {
      default = config.hatrack.host.class == "control-plane";
      defaultText = lib.literalExpression ''config.hatrack.host.class == "control-plane"'';
    };

    package = lib.mkPackageOption pkgs "hatrack-operator" { };

    settings = mkOption {
      type = types.submodule {
        freeformType = import ../../lib/toml-type.nix { inherit lib; };
        options.listen = mkOption {
          type = types.strMatching ".+:[0-9]+";
          default = "127.0.0.1:9471";
          description = "Address and port of `/metrics`, `/healthz` and `/readyz`.";
        };
      };
      default = { };
      example = {
        nats.url = "nats://10.0.0.1:4222";
      };
      description = "Further settings in `/etc/hatrack/operator.toml`.";
    };
  };

  config = lib.mkIf cfg.enable {
    assertions = [
      {
        assertion = config.hatrack.k3s.enable && config.hatrack.k3s.role == "server";
        message = "hatrack.operator.enable is set on ${config.hatrack.host.name}, which runs no control plane: the operator needs the credentials of the k3s administrator for its certificate. Unset it, or set hatrack.host.class to control-plane.";
      }
    ]
    ++ map (setting: {
      assertion = setting.value == null || secretPath.check setting.value;
      message = "hatrack.operator.settings.${setting.name} of ${config.hatrack.host.name} must be a path outside the Nix store, which every user can read: set it to a file on the machine, as a string.";
    }) secretFiles;

    hatrack.operator.settings.api.kubeconfig =
      lib.mkDefault "/run/credentials/hatrack-operator.service/kubeconfig";
    environment.etc."hatrack/operator.toml".source = checked cfg.package (
      toml.generate "operator.toml" credentials.settings
    );
    hatrack.secrets.paths = lib.mapAttrs' (
      file: lib.nameValuePair "hatrack.operator.settings.${file}"
    ) credentials.named;

    systemd.services.hatrack-operator-access = access.service;
    systemd.timers.hatrack-operator-access = access.timer;
    systemd.services.hatrack-operator = {
      description = "hatrack operator";
      wantedBy = [ "multi-user.target" ];
      wants = [
        "hatrack-operator-access.service"
        "network-online.target"
      ];
      after = [
        "hatrack-operator-access.service"
        "network-online.target"
      ];
      restartTriggers = [ config.environment.etc."hatrack/operator.toml".source ];
      unitConfig.StartLimitIntervalSec = 0;
      serviceConfig = import ../../lib/hardening.nix // {
        ExecStart = "${lib.getExe cfg.package} run --config /etc/hatrack/operator.toml";
        Type = "notify";
        WatchdogSec = 60;
        Restart = "always";
        RestartSec = 5;

        # The operator stores nothing on the machine: it reads its state from the API server.
        DynamicUser = true;
        LoadCredential = [ "kubeconfig:${access.kubeconfig}" ] ++ credentials.LoadCredential;
        inherit (credentials) SetCredential;
        PrivateDevices = true;
        PrivateUsers = true;
        ProcSubset = "pid";
        # The network is for the API server and NATS, the Unix socket to notify systemd.
        RestrictAddressFamilies = [
          "AF_INET"
          "AF_INET6"
          "AF_UNIX"
        ];
        UMask = "0077";
      };
    };
  };
}
