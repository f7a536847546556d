# One control plane updates the whole cluster from signed commits of its repository.
{
  config,
  lib,
  pkgs,
  utils,
  ...
}:
let
  inherit (lib) mkOption types;
  inherit (config.hatrack) host k3s secrets;
  cfg = config.hatrack.updates;

  pull = pkgs.writeShellApplication {
    name = "hatrack-pull";
    runtimeInputs = [
      config.nix.package
      pkgs.coreutils
      pkgs.gitMinimal
      pkgs.hatrack-fleet
      pkgs.kubectl
      pkgs.openssh
    ];
    text = builtins.readFile ./pull.sh;
  };
  signers = pkgs.writeText "allowed-signers" (lib.concatMapStrings (key: "* ${key}\n") cfg.signers);
  ssh = "-i ${toString cfg.sshKeyFile} -o IdentitiesOnly=yes -o StrictHostKeyChecking=yes";
  hardening = import ../../lib/hardening.nix;

  # etcd runs beside the update, and loses its leader if it waits for the processor or the disk.
  limits = lib.mapAttrs (_: lib.mkDefault) {
    CPUWeight = 20;
    IOWeight = 20;
    MemorySwapMax = 0;
    # Only the evaluation or the build ends, so that `update` reports it and the next run tries again.
    OOMPolicy = "continue";
    OOMScoreAdjust = 500;
  };
in
{
  _class = "nixos";

  options.hatrack.updates = {
    enable = lib.mkEnableOption "updates of all machines from git, run by this control plane";

    flake = mkOption {
      type = types.str;
      example = "https://example.org/ada/cluster.git";
      description = "Repository of the cluster's flake, as `git clone` takes it.";
    };

    branch = mkOption {
      type = types.str;
      default = "main";
      description = "Branch whose newest commit the cluster follows.";
    };

    at = mkOption {
      type = types.str;
      default = "03:00";
      example = "Sat 03:00";
      description = "When to update, as a calendar event of {manpage}`systemd.time(7)`.";
    };

    signers = mkOption {
      type = types.listOf (types.strMatching "(ssh-|ecdsa-|sk-)[^ ]+ [^\n]+\n?");
      default = [ ];
      description = "Public ssh keys, one of which must have signed the commit.";
    };

    arguments = mkOption {
      type = types.listOf types.str;
      default = [ ];
      example = [ "--max-unavailable=4" ];
      description = "Further arguments of `nix run .#update`.";
    };

    sshKeyFile = mkOption {
      type = types.nullOr (import ../../lib/secret-path.nix { inherit lib; });
      default = null;
      description = ''
        Private ssh key with which this machine logs in to all hosts, and to the repository. If {option}`hatrack.secrets.file`
        is set, the default is its secret `update-key`.
      '';
    };
  };

  config = lib.mkIf cfg.enable {
    assertions = [
      {
        assertion = k3s.enable && k3s.role == "server";
        message = "hatrack.updates.enable is set on ${host.name}, which would become root on all machines: set it on one control plane.";
      }
      {
        assertion = cfg.signers != [ ];
        message = "hatrack.updates.signers of ${host.name} is empty, so no commit would be accepted: add a public ssh key.";
      }
      {
        assertion = cfg.sshKeyFile != null;
        message = "hatrack.updates.sshKeyFile of ${host.name} is not set: set hatrack.secrets.file to a sops file with the secret update-key, or set sshKeyFile to a file on the machine.";
      }
    ];

    sops.secrets = lib.mkIf (secrets.file != null) { update-key = { }; };
    hatrack.secrets = {
      asked.update-key = "the private ssh key for updates";
      paths."hatrack.updates.sshKeyFile" = cfg.sshKeyFile;
    };
    hatrack.updates.sshKeyFile = lib.mkIf (secrets.file != null) (
      lib.mkDefault config.sops.secrets.update-key.path
    );

    systemd.services.hatrack-update = {
      description = "Update of the cluster from git";
      wants = [ "network-online.target" ];
      after = [
        "k3s.service"
        "network-online.target"
        "sshd.service"
      ];
      # It switches this machine too.
      restartIfChanged = false;
      unitConfig.X-StopOnRemoval = false;
      environment = {
        GIT_SSH_COMMAND = "ssh ${ssh}";
        HATRACK_EVALUATIONS = "1";
        HOME = "/var/lib/hatrack-update";
        KUBECONFIG = "/etc/rancher/k3s/k3s.yaml";
        NIX_REMOTE = "daemon";
        NIX_SSHOPTS = ssh;
      };
      serviceConfig =
        hardening
        // limits
        // {
          MemoryMax = lib.mkDefault "3G";
          # A oneshot would keep the boot from finishing, which the trial of this machine waits for.
          Type = "exec";
          ExecStart = utils.escapeSystemdExecArgs (
            [
              (lib.getExe pull)
              cfg.flake
              cfg.branch
              "${signers}"
            ]
            ++ cfg.arguments
          );
          StateDirectory = "hatrack-update";
          WorkingDirectory = "/var/lib/hatrack-update";
          PrivateDevices = true;
          RestrictAddressFamilies = [
            "AF_INET"
            "AF_INET6"
            "AF_UNIX"
          ];
          UMask = "0077";
        };
    };

    # The builds run there.
    systemd.services.nix-daemon.serviceConfig = limits // {
      MemoryMax = lib.mkDefault "75%";
    };

    systemd.timers.hatrack-update = {
      wantedBy = [ "timers.target" ];
      timerConfig.OnCalendar = cfg.at;
    };

    # Continues an update that has rebooted this machine.
    systemd.timers.hatrack-update-resume = {
      wantedBy = [ "timers.target" ];
      unitConfig.ConditionPathExists = "/var/lib/hatrack-update/pending";
      timerConfig = {
        OnBootSec = "30s";
        Unit = "hatrack-update.service";
      };
    };
  };
}
