# The NATS server of repair, with JetStream. It admits only the users of its accounts.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  inherit (lib) mkOption types;
  inherit (config.hatrack) host operator ops;
  cfg = ops.nats.server;

  isThere = cfg.accounts != null && builtins.pathExists cfg.accounts;
  # services.nats writes JSON, which cannot include the file of nsc. Each of its settings is a line `NAME: VALUE`.
  entries = lib.listToAttrs (
    map (found: lib.nameValuePair (lib.head found) (lib.last found)) (
      lib.remove null (
        map (builtins.match "[[:space:]]*([A-Za-z0-9_]+): \"?([-A-Za-z0-9_.]+)\"?,?[[:space:]]*") (
          lib.splitString "\n" (lib.optionalString isThere (builtins.readFile cfg.accounts))
        )
      )
    )
  );
  accounts = lib.filterAttrs (name: _: builtins.match "A[A-Z2-7]{55}" name != null) entries;

  needsCredentials = option: nats: {
    assertion = nats.url or null != null && nats.url == ops.nats.url -> nats ? credentials;
    message = "the NATS server of ${host.name} admits only its users: set ${option} to the file of one, such as /run/secrets/nats.";
  };
in
{
  _class = "nixos";

  options.hatrack.ops.nats.server = {
    enable = lib.mkEnableOption "a NATS server with JetStream on this machine. The firewall opens {option}`services.nats.port` to all addresses";

    accounts = mkOption {
      type = types.nullOr types.path;
      default = null;
      example = lib.literalExpression "./nats-accounts.conf";
      description = "File in the repository that `nsc generate config --mem-resolver` has written. It has no secret.";
    };
  };

  config = lib.mkIf cfg.enable {
    assertions = [
      {
        assertion = isThere;
        message = "hatrack.ops.nats.server.accounts of ${host.name} names no file that exists: write one with `nsc generate config --mem-resolver` (docs/orders.md of hatrack), and `git add` it.";
      }
      {
        assertion = isThere -> entries ? operator && accounts ? ${entries.system_account or ""};
        message = "hatrack.ops.nats.server.accounts of ${host.name} lacks the operator or the system account, which JetStream needs: make both with `nsc add operator --sys`, and write the file with `nsc generate config --mem-resolver`.";
      }
      (needsCredentials "hatrack.ops.nats.credentialsFile" ops.settings.nats or { })
      (needsCredentials "hatrack.operator.settings.nats.credentials" (
        lib.optionalAttrs operator.enable operator.settings.nats or { }
      ))
    ];

    services.nats = {
      enable = true;
      jetstream = true;
      serverName = lib.mkDefault host.name;
      settings = {
        operator = entries.operator or "";
        system_account = entries.system_account or "";
        resolver = "MEMORY";
        resolver_preload = accounts;
      };
    };

    networking.firewall.allowedTCPPorts = [ config.services.nats.port ];
    environment.systemPackages = [ pkgs.natscli ];
  };
}
