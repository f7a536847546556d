# The ledger: the journals of all machines in git. A remote in Radicle gets a node of its own.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  inherit (lib) mkOption types;
  inherit (config.hatrack) cluster host;
  cfg = config.hatrack.ops.ledger;
  ops = import ../../lib/ops.nix { inherit config lib; };

  otherWriters = lib.attrNames (
    lib.filterAttrs (name: peer: name != host.name && peer.writesLedger or false) cluster.hosts
  );
  isRadicle = cfg.remote != null && lib.hasPrefix "rad://" cfg.remote;
  home = "/var/lib/hatrack-ledger";

  state.serviceConfig = {
    StateDirectory = "hatrack-ledger";
    StateDirectoryMode = "0700";
  };
  git = {
    path = [
      pkgs.gitMinimal
      pkgs.openssh
    ]
    ++ lib.optional isRadicle pkgs.radicle-node;
    environment = lib.optionalAttrs (cfg.sshKeyFile != null) {
      GIT_SSH_COMMAND = "ssh -o BatchMode=yes -i %d/ssh-key";
    };
    serviceConfig.LoadCredential = lib.optional (cfg.sshKeyFile != null) "ssh-key:${cfg.sshKeyFile}";
  };
in
{
  _class = "nixos";

  options.hatrack.ops.ledger = {
    enable = lib.mkEnableOption "the ledger on this machine. It has the journals of other machines if they share a NATS server";

    remote = mkOption {
      type = types.nullOr (
        types.addCheck types.str (url: builtins.match "(https?://[^/]*|.*://[^/]*:[^/]*)@.*" url == null)
        // {
          description = "git URL without a password or token";
        }
      );
      default = null;
      example = "ssh://git@forge.example/home/ledger.git";
      description = "Repository to which the branch `main` is pushed. `rad://REPOSITORY/NODE` is one in Radicle.";
    };

    sshKeyFile = mkOption {
      type = types.nullOr (import ../../lib/secret-path.nix { inherit lib; });
      default = null;
      description = "File on the machine with the ssh key for the remote, whose host belongs in {option}`programs.ssh.knownHosts`.";
    };

    knownForks = mkOption {
      type = types.listOf types.str;
      default = [ ];
      description = "Files that `hatrack-keeper check ledger` reports as forks, and whose cause you know.";
    };
  };

  config = lib.mkIf cfg.enable {
    assertions = [
      {
        assertion = otherWriters == [ ];
        message = "hatrack.ops.ledger.enable is set on ${host.name} and on ${toString otherWriters}: two writers make two histories, so set it on one.";
      }
    ];

    hatrack.ops = {
      enable = true;
      settings.ledger = {
        known-forks = cfg.knownForks;
      }
      // lib.optionalAttrs (cfg.remote != null) { inherit (cfg) remote; };
    };

    hatrack.secrets.paths."hatrack.ops.ledger.sshKeyFile" = cfg.sshKeyFile;

    users.users.hatrack-ledger = ops.user // {
      inherit home;
    };
    environment.systemPackages = [
      (lib.lowPrio pkgs.gitMinimal)
    ]
    ++ lib.optional isRadicle pkgs.radicle-node;

    systemd.services = {
      hatrack-ledger = lib.mkMerge [
        (ops.service "hatrack-ledger" "ledger")
        ops.daemon
        git
        state
        { description = "hatrack: writes the ledger"; }
      ];

      hatrack-check-ledger = lib.mkMerge [
        git
        # git-remote-rad opens Radicle's databases for writing.
        { serviceConfig.ReadWritePaths = lib.mkIf isRadicle "-${home}/.radicle"; }
      ];

      hatrack-ledger-node = lib.mkIf isRadicle (
        lib.mkMerge [
          git
          state
          {
            description = "hatrack: Radicle node of the ledger";
            wantedBy = [ "multi-user.target" ];
            unitConfig.ConditionPathExists = "${home}/.radicle/keys/radicle";
            serviceConfig = import ../../lib/hardening.nix // {
              # --force: in place of a socket that a crash has left.
              ExecStart = "${lib.getExe' pkgs.radicle-node "radicle-node"} --force";
              User = "hatrack-ledger";
              Restart = "always";
              RestartSec = 30;
              PrivateDevices = true;
              RestrictAddressFamilies = [
                "AF_INET"
                "AF_INET6"
                "AF_UNIX"
              ];
              UMask = "0077";
            };
          }
        ]
      );
    };
  };
}
