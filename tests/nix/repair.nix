# The texts of a server with all parts of repair. crates/repair/keeper/tests and tests/machine run them.
self:
let
  inherit (self.inputs.nixpkgs) lib;
  # Nobody has the private keys: the tests put in their own.
  key = end: "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGoPkqLNchn4UV9PdSnrEL56sU9u0eugRJmD12ibYBu${end}";

  settings.hatrack = {
    firstaid.enable = true;
    ops = {
      workspace = "home";
      askers.watcher.key = key "a";
      keeper = {
        publicKey = key "b";
        policy.require-manual = [ { scopes = [ "reboot:*" ]; } ];
      };
      ledger.enable = true;
      operations = lib.genAttrs [ "drain" "reboot" "rollback" "token" "uncordon" "usb-cycle" ] (_: {
        enable = true;
      });
    };
    personas.otto = {
      command = [
        "bash"
        "/etc/otto"
        ''100%h of "$HOME" ; it's''
      ];
      credentials.MODEL_KEY = "/run/secrets/model-key";
      reads = [
        "journal"
        "kubernetes"
      ];
      runsPerDay = 2;
    };
  };
  connected.hatrack.ops = {
    signers.ada = {
      key = key "c";
      scopes = [ "restart:*" ];
    };
    nats = {
      url = "nats://10.0.0.1:4222";
      credentialsFile = "/run/secrets/nats";
    };
    ledger = {
      enable = true;
      remote = "rad://zRepository/zNode";
      sshKeyFile = "/run/secrets/ledger";
    };
  };

  # The server of docs/mesh.md.
  withNats = {
    sops.secrets.nats = { };
    hatrack.operator.settings.nats = {
      url = "nats://10.0.0.1:4222";
      credentials = "/run/secrets/nats";
    };
    hatrack.ops.nats.server = {
      enable = true;
      accounts = ./nats-accounts/nats-accounts.conf;
    };
  };

  extended = host: module: self.nixosConfigurations.${host}.extendModules { modules = [ module ]; };
  serverHost = extended "control-1" settings;
  server = serverHost.config;
  writer = (extended "phones-1" connected).config;
  nats = (extended "control-1" withNats).config;

  units =
    pattern: config:
    lib.mapAttrs (_: unit: unit.text) (
      lib.filterAttrs (name: _: builtins.match pattern name != null) config.systemd.units
    );
  inFolder = folder: lib.mapAttrs' (name: lib.nameValuePair "${folder}/${name}");
in
inFolder "repair" (
  units "hatrack-(apply|check|keeper|ledger|op|persona|wake)[-.].*" server
  // {
    "ops.json" = builtins.toJSON server.hatrack.ops.settings;
    "keeper.json" = builtins.toJSON server.hatrack.ops.keeper.policy;
    "check-at-build.sh" = server.environment.etc."hatrack/ops.toml".source.buildCommand;
    "polkit.js" = lib.concatLines (
      import ./ours.nix { inherit lib; } serverHost.options.security.polkit.extraConfig
    );
    "init.json" = builtins.toJSON {
      inherit (server.hatrack.secrets.reads) entered names undeclared;
      inherit (server.hatrack.ops) proposedSigner;
    };
    # In the format of sysusers.d(5).
    "users.conf" = lib.concatStrings (
      lib.mapAttrsToList (
        name: user: "g ${server.users.groups.${user.group}.name}\nu ${name} -:${user.group}\n"
      ) (lib.filterAttrs (name: _: builtins.match "(hatrack|persona)-.*" name != null) server.users.users)
    );
  }
)
# No operation is enabled there, so there is no unit of one.
// inFolder "repair-connected" (
  units "hatrack-(ledger|op)[-.].*" writer
  // {
    "ops.json" = builtins.toJSON writer.hatrack.ops.settings;
  }
)
// inFolder "nats" (
  units "hatrack-operator.service" nats
  // {
    "init.json" = builtins.toJSON { inherit (nats.hatrack.secrets.reads) entered names; };
    "nats.json" = builtins.toJSON nats.services.nats.settings;
    "ports.json" = builtins.toJSON nats.networking.firewall.allowedTCPPorts;
  }
)
// lib.concatMapAttrs (
  name: module:
  inFolder "mesh-${name}" (
    units "hatrack-(apply|bridge|mesh).service"
      (extended "phones-1" { hatrack = removeAttrs module.hatrack [ "host" ]; }).config
  )
) (import ./mesh.nix)
