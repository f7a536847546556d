# Repair from outside Kubernetes: hatrack-apply, which takes signed orders, and the daily checks.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  inherit (lib) mkOption types;
  inherit (config.hatrack) agent host;
  cfg = config.hatrack.ops;
  ops = import ../../lib/ops.nix { inherit config lib; };
  toml = pkgs.formats.toml { };

  file = toml.generate "ops.toml" cfg.settings;
  policy = lib.optionalString cfg.keeper.enable config.environment.etc."hatrack/keeper.toml".source;
  # In a cross build the program cannot run: it reports a mistake when it starts.
  checked =
    if pkgs.stdenv.buildPlatform.canExecute pkgs.stdenv.hostPlatform then
      pkgs.runCommand "ops.toml" { } ''
        ${lib.getExe cfg.package} check policy --config ${file} ${policy}
        cp ${file} $out
      ''
    else
      file;

  # polkit sees the name of a unit and never its command. So the rule names the templates that exist, whose names no transient unit can take.
  operations = lib.attrNames cfg.settings.operations;
  polkitRule = ''
    polkit.addRule(function(action, subject) {
      if (action.id == "org.freedesktop.systemd1.manage-units" &&
          subject.user == "hatrack-apply" &&
          /^hatrack-op-(${lib.concatStringsSep "|" operations})@[A-Za-z0-9._:\\-]+\.service$/.test(action.lookup("unit")) &&
          ["start", "stop", "reset-failed"].indexOf(action.lookup("verb")) >= 0) {
        return polkit.Result.YES;
      }
    });
  '';

  modes = [
    "contract"
    "machine"
    "policy"
  ]
  ++ lib.optional cfg.ledger.enable "ledger";
  eachCheck =
    unit: lib.listToAttrs (map (mode: lib.nameValuePair "hatrack-check-${mode}" (unit mode)) modes);

  badNames = lib.filter (name: !ops.isName name) (
    [ cfg.workspace ]
    ++ lib.concatMap lib.attrNames [
      cfg.askers
      cfg.operations
      cfg.signers
    ]
  );
  port = "9472";

  authority = cfg.settings.nats.certificate-authority or null;
in
{
  _class = "nixos";

  options.hatrack.ops = {
    enable = lib.mkEnableOption "repair by signed orders: `hatrack op`";

    package = lib.mkPackageOption pkgs "hatrack-keeper" { };

    workspace = mkOption {
      type = types.str;
      default = "default";
      example = "home";
      description = "Name of the machines that belong together. It is part of every order and of the subjects in NATS.";
    };

    signers = mkOption {
      default = { };
      description = "Whose orders count. The keys of {option}`hatrack.base.sshKeys` are not signers unless they are listed here.";
      type = types.attrsOf (
        types.submodule {
          options = {
            key = mkOption {
              type = ops.types.key;
              description = "Public key with which the signer signs its orders.";
            };
            scopes = mkOption {
              type = types.listOf ops.types.scope;
              example = [
                "restart:*"
                "reboot:now"
              ];
              description = "What the signer may order.";
            };
            keeper = mkOption {
              type = types.bool;
              default = false;
              description = "Whether this is the keeper of another machine. A keeper can hold requests, and is shut out by two failures in a row.";
            };
          };
        }
      );
    };

    proposedSigner = mkOption {
      type = types.nullOr types.str;
      readOnly = true;
      internal = true;
      description = "The setting that `nix run .#init` proposes if no person can sign.";
      default =
        let
          key = lib.findFirst ops.types.key.check "ssh-ed25519 AAAA…" config.hatrack.base.sshKeys;
          scopes = map (name: ''"${name}:*"'') (
            lib.attrNames (lib.filterAttrs (_: operation: operation.enable) cfg.operations)
          );
        in
        if cfg.enable && lib.all (signer: signer.keeper) (lib.attrValues cfg.signers) then
          "hatrack.ops.signers.owner = { key = ${lib.strings.escapeNixString key}; scopes = [ ${toString scopes} ]; };"
        else
          null;
    };

    nats = {
      url = mkOption {
        type = types.nullOr (
          types.strMatching "(nats|tls)://[^@]+"
          // {
            description = "nats:// or tls:// URL without a password";
          }
        );
        default = null;
        example = "nats://10.0.0.1:4222";
        description = "A NATS server with JetStream, outside Kubernetes. It carries requests, orders and journals between machines.";
      };
      credentialsFile = mkOption {
        type = types.nullOr (import ../../lib/secret-path.nix { inherit lib; });
        default = null;
        description = "File on the machine with its `.creds` for that server.";
      };
    };

    settings = mkOption {
      type = types.submodule { freeformType = import ../../lib/toml-type.nix { inherit lib; }; };
      default = { };
      example = {
        agent.api-away-after = "10m";
      };
      description = "Further settings in `/etc/hatrack/ops.toml`.";
    };
  };

  config = lib.mkIf cfg.enable {
    assertions = [
      {
        assertion = badNames == [ ];
        message = "hatrack.ops of ${host.name} has the names ${toString badNames}: use at most 63 lower-case letters, digits and dashes.";
      }
    ];

    # Several services share the settings, so these cannot name the credential of one.
    warnings =
      lib.optional (import ../../lib/only-root-reads.nix { inherit config lib; } authority)
        "only root can read ${authority}, the CA of NATS, so the repair services of ${host.name} cannot connect: give that secret `mode = \"0444\";`.";

    hatrack.ops.settings = {
      inherit (cfg) signers workspace;
      machine = host.name;
      apply.listen = lib.mkDefault "${if agent.metricsFor == [ ] then "127.0.0.1" else "[::]"}:${port}";
    }
    // lib.optionalAttrs agent.enable {
      agent.address = lib.replaceStrings [ "[::]" ] [ "127.0.0.1" ] agent.settings.listen;
    }
    // lib.optionalAttrs (cfg.nats.url != null) {
      nats = {
        inherit (cfg.nats) url;
      }
      // lib.optionalAttrs (cfg.nats.credentialsFile != null) { credentials = cfg.nats.credentialsFile; };
    };

    hatrack.secrets.paths = {
      ${
        if cfg.nats.credentialsFile != null then
          "hatrack.ops.nats.credentialsFile"
        else
          "hatrack.ops.settings.nats.credentials"
      } =
        ops.natsCredentials;
      "hatrack.ops.settings.nats.certificate-authority" = authority;
    };

    environment.etc."hatrack/ops.toml".source = checked;
    environment.systemPackages = [
      cfg.package
      pkgs.hatrack
    ];

    # Members reach the sockets. That lets them read the journal, and order nothing.
    users.groups.hatrack-ops = { };
    users.users = {
      hatrack-apply = ops.user;
      hatrack-check = ops.user;
    };

    security.polkit = {
      enable = true;
      extraConfig = lib.mkIf (operations != [ ]) polkitRule;
    };

    systemd.services = {
      hatrack-apply = lib.mkMerge [
        (ops.service "hatrack-apply" "apply")
        ops.daemon
        {
          description = "hatrack: applies signed orders";
          serviceConfig = {
            RuntimeDirectory = "hatrack-apply";
            RuntimeDirectoryMode = "0750";
            StateDirectory = "hatrack-apply";
            StateDirectoryMode = "0700";
            OOMScoreAdjust = -900;
          };
        }
      ];
    }
    // eachCheck (
      mode:
      lib.mkMerge [
        (ops.service (
          if mode == "ledger" then "hatrack-ledger" else "hatrack-check"
        ) "check ${mode} --record")
        {
          description = "hatrack: check of the ${mode}";
          after = [
            "hatrack-apply.service"
            "hatrack-keeper.service"
          ];
          serviceConfig = {
            Type = "oneshot";
            TimeoutStartSec = "30min";
            # Findings show in /metrics. A failed unit would wake the personas for a day.
            SuccessExitStatus = 1;
            StateDirectory = "hatrack-checks/${mode}";
          };
        }
      ]
    );

    # By the time since the boot, which is right when the clock is not.
    systemd.timers = eachCheck (mode: {
      description = "hatrack: daily check of the ${mode}";
      wantedBy = [ "timers.target" ];
      timerConfig = {
        OnActiveSec = "15min";
        OnUnitActiveSec = "1d";
      };
    });

    # The same readers as for the agent's metrics.
    networking.firewall.extraCommands = lib.mkIf (agent.metricsFor != [ ]) (
      import ../../lib/metrics-firewall.nix { inherit lib; } port agent.metricsFor
    );
  };
}
