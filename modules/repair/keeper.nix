# The keeper, which signs requests by a policy, and holds all others for a person.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  inherit (lib) mkOption types;
  inherit (config.hatrack) agent host secrets;
  inherit (config.hatrack.ops)
    askers
    nats
    operations
    signers
    workspace
    ;
  cfg = config.hatrack.ops.keeper;
  ops = import ../../lib/ops.nix { inherit config lib; };
  toml = pkgs.formats.toml { };

  publicFile = dirOf secrets.file + "/keeper.pub";
  blobOf = key: lib.substring 0 80 key;
  isListed = lib.any (signer: blobOf signer.key == blobOf cfg.publicKey) (lib.attrValues signers);

  matches =
    text: glob:
    builtins.match (lib.concatMapStringsSep ".*" lib.escapeRegex (lib.splitString "*" glob)) text
    != null;
  rulesHere = lib.filter (
    rule: lib.any (matches host.name) (rule.machines or [ "*" ])
  ) cfg.policy.auto-sign;
  # The key is good for no more than the policy signs, whoever holds it.
  scopes = lib.unique (lib.concatMap (rule: rule.scopes or [ ]) rulesHere);
  operationOf = scope: operations.${lib.head (lib.splitString ":" scope)} or { };
  notEnabled = lib.filter (scope: !(operationOf scope).enable or false) scopes;
  disruptive = lib.filter (scope: (operationOf scope).disruptive or false) scopes;
in
{
  _class = "nixos";

  options.hatrack.ops = {
    askers = mkOption {
      default = { };
      description = "Programs elsewhere, such as pods, that send signed requests. The policy calls them `asker:NAME`.";
      type = types.attrsOf (
        types.submodule {
          options = {
            key = mkOption {
              type = ops.types.key;
              description = "Public key with which the asker signs its requests.";
            };
            spiffeID = mkOption {
              type = types.nullOr types.str;
              default = null;
              description = "SPIFFE id with which it wears hats, for rules of the keeper with `while = \"hat:NAME\"`.";
            };
          };
        }
      );
    };

    keeper = {
      enable = lib.mkEnableOption "the keeper, which personas and askers can ask for operations";

      policy = mkOption {
        default = { };
        example = lib.literalExpression "lib.importTOML ./keeper.toml";
        description = "Content of `/etc/hatrack/keeper.toml`. Without rules, every request is held for a person.";
        type = types.submodule {
          freeformType = toml.type;
          options =
            lib.mapAttrs
              (
                _: description:
                mkOption {
                  inherit description;
                  type = types.listOf toml.type;
                  default = [ ];
                }
              )
              {
                require-manual = "Requests that are always held: `scopes`, `machines`.";
                auto-sign = "Requests that are signed: `name`, `scopes`, `from`, `machines`, `while`.";
              };
        };
      };

      machines = mkOption {
        type = types.listOf types.str;
        default = [ ];
        description = "Other machines, without a keeper of their own, whose requests it judges. They list it in {option}`hatrack.ops.signers`.";
      };

      keyFile = mkOption {
        type = types.nullOr (import ../../lib/secret-path.nix { inherit lib; });
        default = null;
        description = ''
          File on the machine with the key, as `ssh-keygen -t ed25519` writes it. With `null` it is the secret `keeper-key` of
          {option}`hatrack.secrets.file`, which `nix run .#init` creates.
        '';
      };

      publicKey = mkOption {
        type = types.nullOr ops.types.key;
        default =
          if secrets.file != null && builtins.pathExists publicFile then
            lib.fileContents publicFile
          else
            null;
        defaultText = lib.literalMD "`keeper.pub` beside {option}`hatrack.secrets.file`";
        description = "The public half of the key.";
      };
    };
  };

  config = lib.mkIf cfg.enable {
    assertions = [
      {
        assertion = cfg.publicKey != null && (cfg.keyFile != null || secrets.file != null);
        message = "the keeper of ${host.name} has no key: run `nix run .#init` and `git add hosts/${host.name}`, or set hatrack.ops.keeper.keyFile and publicKey.";
      }
      {
        assertion = notEnabled == [ ];
        message = "hatrack.ops.keeper.policy signs ${toString notEnabled}, which is not enabled on ${host.name}: enable it in hatrack.ops.operations, or limit the rule by `machines`.";
      }
      {
        assertion = disruptive != [ ] -> nats.url != null;
        message = "hatrack.ops.keeper.policy of ${host.name} signs ${toString disruptive}, which could hit all machines at once: set hatrack.ops.nats.url, by which keepers take turns, or leave it to a person.";
      }
      {
        assertion = cfg.machines != [ ] -> nats.url != null;
        message = "hatrack.ops.keeper.machines of ${host.name} are reached only by NATS: set hatrack.ops.nats.url.";
      }
    ];

    sops.secrets = lib.mkIf (cfg.keyFile == null && secrets.file != null) {
      keeper-key.restartUnits = [ "hatrack-keeper.service" ];
    };

    hatrack.secrets = {
      asked.keeper-key = null;
      paths."hatrack.ops.keeper.keyFile" = cfg.keyFile;
    };

    hatrack.ops = {
      enable = true;
      keeper.policy = {
        version = lib.mkDefault 1;
        workspace = lib.mkDefault workspace;
      };
      settings = {
        keeper = { inherit (cfg) machines; };
        askers = lib.mapAttrs (
          _: asker:
          {
            inherit (asker) key;
          }
          // lib.optionalAttrs (asker.spiffeID != null) { spiffe-id = asker.spiffeID; }
        ) askers;
        signers = lib.optionalAttrs (cfg.publicKey != null && !isListed) {
          "keeper-${host.name}" = {
            inherit scopes;
            key = cfg.publicKey;
            keeper = true;
          };
        };
      };
    };

    environment.etc."hatrack/keeper.toml".source = toml.generate "keeper.toml" cfg.policy;
    users.users.hatrack-keeper = ops.user;

    systemd.services.hatrack-keeper = lib.mkMerge [
      (ops.service "hatrack-keeper" "keep")
      ops.daemon
      {
        description = "hatrack: judges requests for operations";
        after = [ "hatrack-apply.service" ];
        restartTriggers = [ config.environment.etc."hatrack/keeper.toml".source ];
        unitConfig = ops.unlessStopped;
        serviceConfig = {
          LoadCredential = [
            "key:${if cfg.keyFile != null then cfg.keyFile else config.sops.secrets.keeper-key.path or ""}"
          ];
          RuntimeDirectory = "hatrack-keeper";
          RuntimeDirectoryMode = "0750";
          # For the files of the worn hats, and not for the agent's state.
          SupplementaryGroups = lib.mkIf agent.enable "hatrack";
          InaccessiblePaths = "-/var/lib/hatrack";
        };
      }
    ];
  };
}
