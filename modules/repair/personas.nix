# Personas: AI agents and scripts that look at a machine and ask for operations. systemd is their sandbox.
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
    host
    k3s
    personas
    ;
  ops = import ../../lib/ops.nix { inherit config lib; };

  option =
    type: default: description:
    mkOption { inherit type default description; };
  findings = [
    "agent"
    "api-away"
    "device"
    "disk"
    "unit"
    "unknown"
  ];
  persona.options = {
    command = mkOption {
      type = types.nonEmptyListOf types.str;
      example = [
        "claude"
        "-p"
      ];
      description = "Program and arguments. It gets its task on standard input, and what it prints is its report.";
    };
    path =
      option (types.listOf types.package) [ ]
        "Programs for the command, beside `hatrack`, bash and the core utilities.";
    task =
      option types.lines
        "Find out what is wrong with this machine, and ask for an operation if one would help."
        "The task that the command gets on standard input, with the findings.";
    wake =
      option types.str "5m"
        "Time between two looks at the machine. It runs only if `hatrack-keeper check machine` finds something.";
    wakeFor = option (types.nonEmptyListOf (
      types.enum findings
    )) findings "The kinds of findings that wake it.";
    reads =
      option
        (types.listOf (
          types.enum [
            "journal"
            "kubernetes"
          ]
        ))
        [ ]
        ''
          What it gets beside the findings. **Whatever a persona reads goes to the vendor of its model.** A filter removes secrets of the
          forms in docs/personas.md, and no others.
        '';
    credentials =
      option (types.attrsOf (import ../../lib/secret-path.nix { inherit lib; })) { }
        "Variables such as the key of its model, each with the file on the machine that has the value.";
    addresses =
      option (types.listOf types.str) [ ]
        "Addresses in private networks that it may reach, such as a name server or a model of your own.";
    runtime = option types.str "15min" "Longest time of a run, as systemd writes it.";
    memory = option types.str "4G" "Memory limit of a run, as systemd writes it.";
    runsPerDay = option types.ints.positive 12 "Maximum number of runs within 24 hours.";
    spiffeID =
      option (types.nullOr types.str) null
        "SPIFFE id with which it wears hats, for rules of the keeper with `while = \"hat:NAME\"`.";
  };

  script =
    name: file: runtimeInputs:
    lib.getExe (
      pkgs.writeShellApplication {
        inherit name runtimeInputs;
        text = builtins.readFile file;
      }
    );
  # One word of ExecStart=, in which systemd replaces nothing.
  word = text: lib.replaceStrings [ "%" "$" ] [ "%%" "$$" ] (builtins.toJSON text);

  inherit (config.hatrack.ops) nats;
  # Loopback is open to personas. firstaid is hatrack's own script.
  exposesNats =
    nats.url != null
    && ops.natsCredentials == null
    && (
      config.services.nats.enable or false
      || builtins.match "[a-z]+://(localhost|127[.][0-9.]+|[[]::1])(:.*)?" nats.url != null
    )
    && lib.attrNames personas != [ "firstaid" ];

  userOf = name: "persona-${name}";
  each =
    prefix: value:
    lib.mapAttrs' (name: persona: lib.nameValuePair (prefix + name) (value name persona)) personas;

  # Never after k3s, and a switch does not wait for a run.
  oneshot = name: {
    restartIfChanged = false;
    unitConfig = ops.unlessStopped // {
      StartLimitIntervalSec = 0;
    };
    serviceConfig = import ../../lib/hardening.nix // {
      Type = "oneshot";
      Group = userOf name;
      PrivateDevices = true;
      RestrictAddressFamilies = [
        "AF_INET"
        "AF_INET6"
        "AF_UNIX"
      ];
      StateDirectoryMode = "0700";
      UMask = "0027";
    };
  };

  # Root without capabilities, because the journal and the kubeconfig are root's.
  wake =
    name: persona:
    lib.recursiveUpdate (oneshot name) {
      description = "hatrack: wakes the persona ${name} if it is needed";
      path = lib.optional (lib.elem "kubernetes" persona.reads) pkgs.kubectl;
      environment = {
        KUBECACHEDIR = "/tmp";
        KUBECONFIG = "/etc/rancher/k3s/k3s.yaml";
        READS = toString persona.reads;
        RUNS_PER_DAY = toString persona.runsPerDay;
        WAKE_FOR = lib.concatStringsSep "|" persona.wakeFor;
      };
      serviceConfig = {
        ExecStart = "${script "hatrack-wake" ./persona-wake.sh [ config.hatrack.ops.package ]} ${name}";
        RuntimeDirectory = "hatrack-wake-${name}";
        RuntimeDirectoryMode = "0750";
        RuntimeDirectoryPreserve = true;
        StateDirectory = "hatrack-wake-${name}";
      };
    };

  run =
    name: persona:
    lib.recursiveUpdate (oneshot name) {
      description = "hatrack: persona ${name}";
      inherit (persona) path;
      environment = {
        HATRACK_READS = "/run/hatrack-wake-${name}";
        HOME = "/var/lib/hatrack-persona-${name}";
        SHELL = pkgs.runtimeShell;
      };
      serviceConfig = {
        ExecStart = toString (
          [
            (script "hatrack-persona" ./persona.sh [
              pkgs.bash
              pkgs.hatrack
              pkgs.jq
            ])
            name
            (pkgs.writeText "task-of-${name}" persona.task)
          ]
          ++ map word persona.command
        );
        User = userOf name;
        SupplementaryGroups = "hatrack-ops";
        StateDirectory = "hatrack-persona-${name}";
        LoadCredential = lib.mapAttrsToList (variable: file: "${variable}:${file}") persona.credentials;
        TimeoutStartSec = persona.runtime;
        TimeoutStopSec = 2;
        MemoryMax = persona.memory;
        TasksMax = 512;
        # Agents run on JavaScript engines, which compile.
        MemoryDenyWriteExecute = false;
        IPAddressAllow = [ "localhost" ] ++ persona.addresses;
        IPAddressDeny = [
          "link-local"
          "multicast"
          "10.0.0.0/8"
          "100.64.0.0/10"
          "172.16.0.0/12"
          "192.168.0.0/16"
          "fc00::/7"
        ];
        # On the port of an agent that has died, it could tell the keeper that the API server is away.
        SocketBindDeny = lib.mkIf agent.enable "tcp:${lib.last (lib.splitString ":" agent.settings.listen)}";
        # Nix would build and download for it outside this sandbox, and systemd tells everybody the environment of each unit.
        InaccessiblePaths = [
          "-/nix/var/nix/daemon-socket"
          "-/run/dbus"
          "-/var/log"
        ];
      };
    };
in
{
  _class = "nixos";

  options.hatrack.personas = mkOption {
    type = types.attrsOf (types.submodule persona);
    default = { };
    description = "AI agents and scripts that run when something is wrong with the machine. They report, and can ask its keeper.";
  };

  config = lib.mkIf (personas != { }) {
    assertions = lib.concatLists (
      lib.mapAttrsToList (name: persona: [
        {
          assertion = ops.isName name && lib.stringLength (userOf name) < 32;
          message = "hatrack.personas.${name} cannot be part of a user's name: use at most 23 lower-case letters, digits and dashes.";
        }
        {
          assertion = lib.elem "kubernetes" persona.reads -> k3s.enable && k3s.role == "server";
          message = "hatrack.personas.${name}.reads has kubernetes, but ${host.name} runs no control plane: remove it there.";
        }
        {
          assertion = lib.all (variable: builtins.match "[A-Z_][A-Z0-9_]*" variable != null) (
            lib.attrNames persona.credentials
          );
          message = "the names in hatrack.personas.${name}.credentials become variables: use capitals, digits and underscores.";
        }
      ]) personas
    );

    warnings = lib.optional exposesNats "the personas of ${host.name} reach its NATS server on loopback, and can forge lines of journals there: let the server require credentials, and set hatrack.ops.nats.credentialsFile.";

    hatrack.ops = {
      enable = true;
      settings.personas = each "" (
        name: persona:
        {
          user = userOf name;
        }
        // lib.optionalAttrs (persona.spiffeID != null) { spiffe-id = persona.spiffeID; }
      );
    };

    hatrack.secrets.paths = lib.concatMapAttrs (
      name: persona:
      lib.mapAttrs' (
        variable: lib.nameValuePair "hatrack.personas.${name}.credentials.${variable}"
      ) persona.credentials
    ) personas;

    users.groups = each (userOf "") (_: _: { });
    users.users = each (userOf "") (name: _: ops.user // { group = userOf name; });

    systemd.services = each "hatrack-wake-" wake // each "hatrack-persona-" run;
    systemd.timers = each "hatrack-wake-" (
      name: persona: {
        description = "hatrack: looks whether the persona ${name} is needed";
        wantedBy = [ "timers.target" ];
        timerConfig = {
          OnActiveSec = persona.wake;
          OnUnitInactiveSec = persona.wake;
          AccuracySec = 5;
        };
      }
    );
  };
}
