# What the modules of repair share: types of options, and the settings of a service of hatrack-keeper.
{ config, lib }:
let
  cfg = config.hatrack.ops;
  described = description: pattern: lib.types.strMatching pattern // { inherit description; };

  # The owner may have loaded a credential, or name a file beside ops.toml.
  setting = toString (cfg.settings.nats.credentials or null);
  isOnMachine = lib.hasPrefix "/" setting && !lib.hasPrefix "/run/credentials/" setting;
  natsCredentials = lib.defaultTo (if isOnMachine then setting else null) cfg.nats.credentialsFile;
in
{
  inherit natsCredentials;

  # Written by `hatrack op stop`.
  unlessStopped.ConditionPathExists = "!/var/lib/hatrack-stopped";

  isName = name: builtins.match "[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?" name != null;

  types = {
    key = described "public key such as `ssh-ed25519 AAAA… ada@desk`; other types cannot sign orders" "ssh-ed25519 [A-Za-z0-9+/]{68}([[:space:]].*)?";
    scope = described "scope with the name of its operation, such as `restart:k3s.service` or `restart:*`" "[-a-z0-9]+:[-A-Za-z0-9._:/@*]+";
    glob = described "pattern of letters, digits, . _ : / @ - and *" "[-A-Za-z0-9._:/@*]+";
  };

  user = {
    isSystemUser = true;
    group = "hatrack-ops";
  };

  # A unit that runs `hatrack-keeper COMMAND`. None is ordered after the network or k3s, because it is needed when they are broken.
  service = user: command: {
    serviceConfig = import ./hardening.nix // {
      ExecStart = "${lib.getExe cfg.package} ${command}";
      User = user;
      Group = "hatrack-ops";
      LoadCredential = lib.optional (natsCredentials != null) "nats:${natsCredentials}";
      # With a default, the service starts even if the secret is missing, and works without NATS.
      SetCredential = lib.optional (natsCredentials != null) "nats:\\n";
      PrivateDevices = true;
      RestrictAddressFamilies = [
        "AF_INET"
        "AF_INET6"
        "AF_UNIX"
      ];
      UMask = "0027";
    };
  };

  # Added to a service that always runs.
  daemon = {
    wantedBy = [ "multi-user.target" ];
    restartTriggers = [ config.environment.etc."hatrack/ops.toml".source ];
    stopIfChanged = false;
    unitConfig.StartLimitIntervalSec = 0;
    serviceConfig = {
      Type = "notify";
      Restart = "always";
      RestartSec = 5;
      WatchdogSec = 120;
    };
  };
}
