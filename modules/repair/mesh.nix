# Repair by radio: hatrack-mesh on both ends, and the bridge, which stands in on NATS for the machines behind it.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  inherit (lib) mkOption types;
  inherit (config.hatrack)
    cluster
    host
    operator
    secrets
    ;
  inherit (config.hatrack.ops) nats workspace;
  cfg = config.hatrack.mesh;
  ops = import ../../lib/ops.nix { inherit config lib; };
  toml = pkgs.formats.toml { };

  key = types.strMatching "[0-9a-f]{128}" // {
    description = "public key of 128 hexadecimal digits";
  };
  publicFile = dirOf secrets.file + "/mesh.pub";
  secretOption =
    name: content:
    mkOption {
      type = types.nullOr (import ../../lib/secret-path.nix { inherit lib; });
      default = null;
      description = "File on the machine with ${content}. With `null` it is the secret `${name}` of {option}`hatrack.secrets.file`, which `nix run .#init` creates.";
    };
  secretFiles = {
    mesh-identity = cfg.identityFile;
    mesh-passphrase = cfg.passphraseFile;
  };
  fromSops = lib.filterAttrs (_: file: file == null) secretFiles;

  stations = lib.filterAttrs (_: mesh: mesh.enable or false) (
    lib.mapAttrs (_: peer: peer.mesh or { }) cluster.hosts
  );
  bridges = lib.filterAttrs (_: mesh: mesh.machines != [ ]) stations;
  ownBridges = lib.attrNames (lib.filterAttrs (_: mesh: lib.elem host.name mesh.machines) bridges);

  isBridge = cfg.machines != [ ];
  peers = cfg.machines ++ lib.optional (cfg.bridge != null) cfg.bridge;
  keyOf = name: cfg.peerKeys.${name} or stations.${name}.publicKey or null;
  withoutKey = lib.filter (name: keyOf name == null) peers;
  elsewhere = lib.filter (name: stations.${name}.workspace or workspace != workspace) peers;

  serialTypes = [
    "RNodeInterface"
    "KISSInterface"
    "SerialInterface"
  ];
  tcpTypes = [
    "TCPClientInterface"
    "TCPServerInterface"
  ];
  interfaces = lib.attrValues cfg.interfaces;
  isOneOf = names: interface: lib.elem (interface.type or null) names;
  hasSerial = lib.any (isOneOf serialTypes) interfaces;
  hasTcp = lib.any (isOneOf tcpTypes) interfaces;
  # DeviceAllow= knows a class of devices only if its driver is loaded, and the radio may be plugged in later.
  drivers = lib.optionals hasSerial [
    "modprobe@cdc_acm.service"
    "modprobe@usbserial.service"
  ];

  applySocket = "/run/hatrack-apply/mesh";
  file = toml.generate "mesh.toml" (
    {
      inherit (cfg) interfaces;
      identity-file = "/run/credentials/hatrack-mesh.service/mesh-identity";
      passphrase-file = "/run/credentials/hatrack-mesh.service/mesh-passphrase";
      timeout-seconds = cfg.timeoutSeconds;
    }
    // lib.optionalAttrs isBridge { machines = lib.genAttrs cfg.machines keyOf; }
    // lib.optionalAttrs (cfg.bridge != null) {
      apply-socket = applySocket;
      bridge = keyOf cfg.bridge;
    }
  );
in
{
  _class = "nixos";

  options.hatrack.mesh = {
    enable = lib.mkEnableOption "reports and repair orders over Reticulum, for machines without an IP link";

    package = lib.mkPackageOption pkgs "hatrack-mesh" { };

    interfaces = mkOption {
      type =
        with types;
        attrsOf (
          attrsOf (oneOf [
            bool
            number
            str
          ])
        );
      default = { };
      example.wire = {
        type = "SerialInterface";
        port = "/dev/ttyUSB0";
      };
      description = "The interfaces of Reticulum by name, with the options of its manual. No other starts. Their `type` is one of ${
        lib.concatStringsSep ", " (serialTypes ++ tcpTypes)
      }.";
    };

    machines = mkOption {
      type = types.listOf types.str;
      default = [ ];
      example = [ "shed-1" ];
      description = "The machines behind the radio, for which this one is the bridge.";
    };

    bridge = mkOption {
      type = types.nullOr types.str;
      default = lib.head (ownBridges ++ [ null ]);
      defaultText = lib.literalMD "the host that has this one in {option}`hatrack.mesh.machines`";
      description = "The only machine whose calls this one answers.";
    };

    periodMinutes = mkOption {
      type = types.ints.between 1 1440;
      default = 30;
      description = "Time after which the bridge asks an idle machine for its next report.";
    };

    timeoutSeconds = mkOption {
      type = types.ints.between 10 120;
      default = 20;
      description = "Time without a packet after which a call is tried again. The default suits LoRa up to SF9 at 125 kHz; double it for each further step.";
    };

    identityFile = secretOption "mesh-identity" "its private key, as `openssl rand -hex 64` makes it";

    passphraseFile = secretOption "mesh-passphrase" "the passphrase of all interfaces, which all machines share";

    publicKey = mkOption {
      type = types.nullOr key;
      default =
        if cfg.enable && secrets.file != null && builtins.pathExists publicFile then
          lib.fileContents publicFile
        else
          null;
      defaultText = lib.literalMD "`mesh.pub` beside {option}`hatrack.secrets.file`";
      description = "The public half of the identity, as `hatrack-mesh public-key FILE` prints it.";
    };

    peerKeys = mkOption {
      type = types.attrsOf key;
      default = { };
      description = "Public keys of the bridge or the machines by name, if they are not hosts of this cluster.";
    };
  };

  config = lib.mkMerge [
    {
      assertions = [
        {
          assertion = cfg.interfaces != { } || isBridge -> cfg.enable;
          message = "hatrack.mesh of ${host.name} has interfaces or machines, but is off: set hatrack.mesh.enable.";
        }
      ];
      warnings = lib.optionals (operator.enable && !operator.settings ? nats.mesh-workspace) (
        lib.mapAttrsToList (
          name: mesh:
          "the operator of ${host.name} ignores the reports of ${toString mesh.machines}: set hatrack.operator.settings.nats.mesh-workspace to \"${mesh.workspace}\", and nats.url there to the server of ${name}."
        ) bridges
      );
    }

    (lib.mkIf cfg.enable {
      assertions = [
        {
          assertion = interfaces != [ ] && lib.all (isOneOf (serialTypes ++ tcpTypes)) interfaces;
          message = "hatrack.mesh.interfaces of ${host.name} needs at least one interface, and each needs one of the types ${
            toString (serialTypes ++ tcpTypes)
          }.";
        }
        {
          assertion = lib.all (
            interface:
            lib.mutuallyExclusive [ "enabled" "interface_enabled" "pass_phrase" "passphrase" ] (
              lib.attrNames interface
            )
          ) interfaces;
          message = "hatrack.mesh.interfaces of ${host.name} sets `passphrase` or `enabled`: remove it. Each listed interface runs, with hatrack.mesh.passphraseFile, which is not in the Nix store.";
        }
        {
          assertion = isBridge == (cfg.bridge == null) && lib.length ownBridges <= 1;
          message = "${host.name} must be a bridge, or behind exactly one: set its hatrack.mesh.machines, or add it to those of one other host.";
        }
        {
          assertion = lib.all ops.isName cfg.machines && lib.allUnique (cfg.machines ++ [ host.name ]);
          message = "hatrack.mesh.machines of ${host.name} must be names of other hosts, each once.";
        }
        {
          assertion = fromSops != { } -> secrets.file != null;
          message = "hatrack.mesh of ${host.name} lacks ${toString (lib.attrNames fromSops)}: set hatrack.secrets.file and run `nix run .#init`, or set hatrack.mesh.identityFile and passphraseFile.";
        }
        {
          assertion = withoutKey == [ ];
          message = "${host.name} knows no mesh key of ${toString withoutKey}: set hatrack.mesh.enable there, run `nix run .#init` and `git add hosts`, or set hatrack.mesh.peerKeys.";
        }
        {
          assertion = elsewhere == [ ];
          message = "${host.name} and ${toString elsewhere} share a radio, but no workspace: give them the same hatrack.ops.workspace.";
        }
        {
          assertion = isBridge -> nats.url != null;
          message = "the bridge of ${host.name} takes its orders from NATS: set hatrack.ops.nats.url.";
        }
        {
          assertion = cfg.bridge != null -> nats.url == null;
          message = "${host.name} and its bridge would both answer for it on NATS: set its hatrack.ops.nats.url to `lib.mkForce null`.";
        }
      ];

      hatrack.ops.enable = true;

      sops.secrets = lib.mkIf (secrets.file != null) (
        lib.mapAttrs (_: _: { restartUnits = [ "hatrack-mesh.service" ]; }) fromSops
      );

      hatrack.secrets = {
        asked = lib.mapAttrs (_: _: null) secretFiles;
        paths."hatrack.mesh.identityFile" = cfg.identityFile;
        paths."hatrack.mesh.passphraseFile" = cfg.passphraseFile;
      };

      environment.systemPackages = [ cfg.package ];

      # Its members can send by radio, past the bridge's check of expiry. So it is not hatrack-ops, which has the personas.
      users.groups.hatrack-mesh = { };
      users.users = {
        hatrack-bridge = lib.mkIf isBridge ops.user;
        hatrack-mesh = ops.user // {
          group = "hatrack-mesh";
        };
      };

      systemd.services = {
        hatrack-apply.environment = lib.mkIf (!isBridge) { HATRACK_MESH_SOCKET = applySocket; };

        # It waits for neither the network nor the time, which this machine may never get.
        hatrack-mesh = {
          description = "hatrack: carries repair calls over Reticulum";
          wantedBy = [ "multi-user.target" ];
          wants = drivers;
          after = drivers;
          stopIfChanged = false;
          unitConfig.StartLimitIntervalSec = 0;
          serviceConfig = import ../../lib/hardening.nix // {
            ExecStart = "${lib.getExe cfg.package} run ${file}";
            User = "hatrack-mesh";
            Group = "hatrack-mesh";
            SupplementaryGroups = lib.optional hasSerial "dialout" ++ lib.optional (!isBridge) "hatrack-ops";
            LoadCredential = lib.mapAttrsToList (
              name: path: "${name}:${if path != null then path else config.sops.secrets.${name}.path or ""}"
            ) secretFiles;
            DeviceAllow = lib.optionals hasSerial [
              "char-ttyACM rw"
              "char-ttyAMA rw"
              "char-ttyS rw"
              "char-ttyUSB rw"
            ];
            IPAddressDeny = "multicast";
            RestrictAddressFamilies = [
              "AF_UNIX"
            ]
            ++ lib.optionals hasTcp [
              "AF_INET"
              "AF_INET6"
            ];
            # rns limits neither a frame on TCP nor what it decompresses.
            MemoryMax = "256M";
            # rns ends the process if it cannot open an interface, except for an RNode.
            Restart = "always";
            RestartSec = 5;
            RuntimeDirectory = "hatrack-mesh";
            RuntimeDirectoryMode = "0750";
            UMask = "0027";
          };
        };

        hatrack-bridge = lib.mkIf isBridge (
          lib.mkMerge [
            (ops.service "hatrack-bridge" "bridge --period ${toString cfg.periodMinutes}m ${toString cfg.machines}")
            ops.daemon
            {
              description = "hatrack: stands in for machines behind a radio";
              after = [ "hatrack-mesh.service" ];
              serviceConfig = {
                StateDirectory = "hatrack-bridge";
                StateDirectoryMode = "0700";
                SupplementaryGroups = "hatrack-mesh";
              };
            }
          ]
        );
      };

      # The kernel of the boards disables the memory cgroup, which MemoryMax= needs.
      boot.kernelParams = lib.mkIf (host.class == "pi-ai-hat") [ "cgroup_enable=memory" ];
    })
  ];
}
