# The certificate of the agent. A member of Kubernetes requests its first one with the identity of its kubelet, any other machine with
# a token.
{
  config,
  lib,
  ...
}:
let
  inherit (lib) mkOption types;
  inherit (config.hatrack) agent host k3s;
  cfg = agent.enrollment;

  secretPath = import ../../lib/secret-path.nix { inherit lib; };
  hardening = import ../../lib/hardening.nix;

  byToken = cfg.by == "token";
  byKubelet = cfg.by == "kubelet";

  # sops does not encrypt the names of secrets. A missing token is not a build error: it may come later, or not be needed any more. So
  # its file is not among hatrack.secrets.paths.
  secrets = config.hatrack.secrets.file;
  secret = "enrollment-${host.name}";
  isSecret =
    secrets != null
    && builtins.pathExists secrets
    && lib.any (lib.hasPrefix "${secret}:") (lib.splitString "\n" (builtins.readFile secrets));

  servers = lib.filter (peer: peer.class or null == "control-plane") (
    lib.attrValues config.hatrack.cluster.hosts
  );
  hangsOnFounder =
    byKubelet && k3s.role == "agent" && k3s.founderAddress == null && cfg.server == k3s.url;

  credential = "enrollment";
  otherAccess = lib.intersectLists [ "kubeconfig" "server" ] (
    lib.attrNames (agent.settings.api or { })
  );
in
{
  _class = "nixos";

  options.hatrack.agent.enrollment = {
    by = mkOption {
      type = types.nullOr (
        types.enum [
          "kubelet"
          "token"
        ]
      );
      default = if k3s.enable then "kubelet" else "token";
      defaultText = lib.literalMD "`kubelet` if {option}`hatrack.k3s.enable` is set, otherwise `token`";
      description = ''
        What authorizes the machine's first request for a certificate. With `null`, the agent does not enroll: `api` in
        {option}`hatrack.agent.settings` must name another access to the cluster.
      '';
    };

    tokenFile = mkOption {
      type = types.nullOr secretPath;
      default =
        if byToken && isSecret then
          config.sops.secrets.${secret}.path
        else
          "/var/lib/hatrack-enrollment/token.toml";
      defaultText = lib.literalMD ''
        the secret `enrollment-NAME` of {option}`hatrack.secrets.file` if it exists, otherwise
        `/var/lib/hatrack-enrollment/token.toml`, where the installer puts the token
      '';
      description = ''
        Token file on the machine, made by `hatrack token create`. The agent needs it until it has a certificate, and a new one if
        the certificate has expired while the machine was off.
      '';
    };

    lifetime = mkOption {
      type = types.strMatching "([0-9]+(h|m|s) ?)+";
      default = "168h";
      description = "Requested lifetime of the certificate, at least `10m`. The agent renews it after two thirds of this time.";
    };

    server = mkOption {
      type = types.nullOr (types.strMatching "https://.+");
      default = if byKubelet then k3s.url else null;
      defaultText = lib.literalMD "with `kubelet`, the API server of this machine if it has one, otherwise that of the founder";
      example = "https://10.0.0.1:6443";
      description = ''
        Address of the API server. With `null`, the agent takes it from the token file. Do not use the address in the kubelet's
        kubeconfig: it is a port of k3s on this machine, and the agent must work while k3s is down.
      '';
    };

    kubeconfig = mkOption {
      type = secretPath;
      default = "/var/lib/rancher/k3s/agent/kubelet.kubeconfig";
      description = "Kubeconfig of the kubelet. Root reads it for the first request only.";
    };
  };

  config = lib.mkIf agent.enable {
    assertions = [
      {
        assertion = byToken -> cfg.tokenFile != null;
        message = "hatrack.agent.enrollment.tokenFile of ${host.name} is not set: the agent needs a token to request its certificate. Set it to a file on the machine, or change hatrack.agent.enrollment.by.";
      }
      {
        assertion = byKubelet -> k3s.enable;
        message = "hatrack.agent.enrollment.by of ${host.name} is kubelet, but no kubelet runs there (hatrack.k3s.enable): set it to token.";
      }
      {
        assertion = cfg.by == null -> otherAccess != [ ];
        message = "hatrack.agent.enrollment.by of ${host.name} is null, but hatrack.agent.settings.api names no other access to the cluster: set it to token or kubelet, or set hatrack.agent.settings.api.kubeconfig.";
      }
      {
        assertion = cfg.by != null -> otherAccess == [ ];
        message = "hatrack.agent.settings.api.${
          lib.head (otherAccess ++ [ "" ])
        } of ${host.name} conflicts with hatrack.agent.enrollment.by, which gives the agent another access: unset it, or set hatrack.agent.enrollment.by to null.";
      }
    ];

    warnings =
      lib.optional (hangsOnFounder && lib.length servers > 1)
        "${host.name} reports only to ${cfg.server}, although the cluster has ${toString (lib.length servers)} control planes: while that one is down, ${host.name} cannot report, and its hats move to other machines. Set hatrack.k3s.founderAddress for all hosts to a name or a floating address of all control planes.";

    sops.secrets = lib.mkIf (byToken && isSecret) {
      ${secret}.restartUnits = [ "hatrack-agent.service" ];
    };

    hatrack.agent.settings.enrollment = lib.mkIf (cfg.by != null) (
      {
        inherit (cfg) lifetime;
      }
      // lib.optionalAttrs (cfg.server != null) { inherit (cfg) server; }
      // lib.optionalAttrs byToken {
        token-file = "/run/credentials/hatrack-agent.service/${credential}";
      }
    );

    # Only root reads the token file. If it is missing, the agent gets an empty one and starts anyway.
    systemd.services.hatrack-agent.serviceConfig = lib.mkIf byToken {
      LoadCredential = [ "${credential}:${toString cfg.tokenFile}" ];
      SetCredential = [ "${credential}:\\n" ];
    };

    # Neither the agent nor a switch waits for this unit, because k3s may be broken.
    systemd.services.hatrack-enroll = lib.mkIf byKubelet {
      description = "First certificate of the hatrack agent";
      after = [
        "k3s.service"
        "network-online.target"
      ];
      wants = [ "network-online.target" ];
      restartIfChanged = false;
      serviceConfig = hardening // {
        # The long wait is for requests that a person approves. After a denial, the timer starts the unit again. With `oneshot`, the
        # machine would be `starting` all that time, and `systemctl is-system-running --wait` would hang.
        Type = "exec";
        ExecStart = "${lib.getExe agent.package} enroll --config /etc/hatrack/agent.toml --with ${cfg.kubeconfig} --owner hatrack --wait 24h";

        # Only root can read the kubelet's key. The certificate goes into a folder of another user.
        CapabilityBoundingSet = [
          "CAP_CHOWN"
          "CAP_DAC_OVERRIDE"
        ];
        SystemCallFilter = hardening.SystemCallFilter ++ [
          "~@resources"
          "@chown"
        ];
        ReadWritePaths = "/var/lib/hatrack";
        PrivateDevices = true;
        PrivateMounts = true;
        ProcSubset = "pid";
        # The kubelet reaches the API server through a port of k3s on loopback.
        RestrictAddressFamilies = [
          "AF_INET"
          "AF_INET6"
        ];
        IPAddressAllow = "localhost";
        IPAddressDeny = "any";
        UMask = "0077";
      };
    };
    # Replaces a certificate that was deleted, or that expired while the machine was off.
    systemd.timers.hatrack-enroll = lib.mkIf byKubelet {
      description = "Regular check for the certificate of the hatrack agent";
      wantedBy = [ "timers.target" ];
      timerConfig = {
        OnBootSec = 1;
        OnUnitInactiveSec = "15min";
      };
    };
    systemd.tmpfiles.rules = lib.mkIf byKubelet [ "d /var/lib/hatrack 0750 hatrack hatrack -" ];
  };
}
