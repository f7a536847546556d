# Longhorn, which keeps replicated volumes on separate disks.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  inherit (lib) mkOption types;
  cfg = config.hatrack.longhorn;
  inherit (config.hatrack) k3s;

  # A host that `mkCluster` has not made knows of no other.
  storers = lib.count (host: host.stores or false) (lib.attrValues config.hatrack.cluster.hosts);
  # With more, each volume would stay degraded for good.
  replicas = if storers == 0 then cfg.replicas else lib.min cfg.replicas storers;

  preflight = pkgs.writeShellApplication {
    name = "hatrack-longhorn-preflight";
    runtimeInputs = [
      pkgs.systemd
      pkgs.util-linux
    ];
    text = ''
      fail() {
        echo "Longhorn cannot store volumes on this machine: $1" >&2
        exit 1
      }
      mountpoint --quiet ${lib.escapeShellArg cfg.dataPath} ||
        fail ${lib.escapeShellArg "no disk is mounted at ${cfg.dataPath}, and volumes would fill the system's disk"}
      [ -d /sys/module/iscsi_tcp ] || fail "the kernel module iscsi_tcp is not loaded"
      systemctl is-active --quiet iscsid.service || fail "iscsid.service is not running"
    '';
  };
in
{
  _class = "nixos";

  options.hatrack.longhorn = {
    enable = lib.mkEnableOption "Longhorn, so that the machine can mount its volumes";

    storage = mkOption {
      type = types.bool;
      default = true;
      description = "Whether the machine also stores volumes, on a separate disk.";
    };

    dataPath = mkOption {
      type = types.path;
      default = "/var/lib/longhorn";
      description = "Mount point of the disk for volumes.";
    };

    version = mkOption {
      type = types.str;
      default = "1.12.0";
      description = "Version of Longhorn and of its Helm chart.";
    };

    replicas = mkOption {
      type = types.ints.between 1 10;
      default = 2;
      description = "Number of machines that store a copy of each new volume. It is lowered to the number of storage machines.";
    };
  };

  config = lib.mkIf (cfg.enable && k3s.enable) {
    assertions = [
      {
        assertion = cfg.storage -> config.fileSystems ? ${cfg.dataPath};
        message = "hatrack.longhorn.storage needs a disk at ${cfg.dataPath}: add disks.data-disks to the modules of the host, or set hatrack.longhorn.storage = false.";
      }
    ];

    hatrack.k3s.labels = lib.mkIf cfg.storage { "node.longhorn.io/create-default-disk" = "true"; };

    services.openiscsi = {
      enable = true;
      name = "iqn.2026-11.io.zeta.society:${config.networking.hostName}";
    };
    boot = {
      kernelModules = [
        "dm_crypt"
        "iscsi_tcp"
      ];
      # Longhorn exports volumes with several writers over NFS.
      supportedFilesystems = [ "nfs" ];
    };

    # Longhorn enters the host's namespaces and expects its tools where other distributions have them.
    systemd.tmpfiles.rules = [
      "L+ /usr/local/bin - - - - /run/current-system/sw/bin"
      # open-iscsi 2.1.11 and 2.1.12 refuse each other's records, and then attach no volume. At boot none is in use.
      "R! /etc/iscsi/nodes/iqn.2019-10.io.longhorn:*"
      "R! /etc/iscsi/send_targets/*/iqn.2019-10.io.longhorn:*"
    ];
    # So `update` reboots on the way into that version, and out of it.
    system.switch.inhibitors = lib.mkIf (config.services.openiscsi.package.version or "" == "2.1.12") {
      open-iscsi = "2.1.12";
    };
    environment.systemPackages = [
      pkgs.cryptsetup
      pkgs.nfs-utils
    ];

    system.build.longhornPreflight = preflight;
    systemd.services.hatrack-longhorn-preflight = lib.mkIf cfg.storage {
      description = "Check whether Longhorn can store volumes on this machine";
      wantedBy = [ "multi-user.target" ];
      after = [ "iscsid.service" ];
      # No target guarantees that the disk is mounted: the boot does not wait for it, because it may be dead.
      unitConfig.RequiresMountsFor = cfg.dataPath;
      before = [ "k3s.service" ];
      serviceConfig = import ../../lib/hardening.nix // {
        Type = "oneshot";
        RemainAfterExit = true;
        ExecStart = lib.getExe preflight;
        # Runs as root without capabilities: systemd answers root even if D-Bus is down.
        IPAddressDeny = "any";
        PrivateDevices = true;
        PrivateNetwork = true;
        RestrictAddressFamilies = "AF_UNIX";
      };
    };

    services.k3s.manifests.longhorn = lib.mkIf (k3s.role == "server") {
      content = {
        apiVersion = "helm.cattle.io/v1";
        kind = "HelmChart";
        metadata = {
          name = "longhorn";
          namespace = "kube-system";
        };
        spec = {
          repo = "https://charts.longhorn.io";
          chart = "longhorn";
          inherit (cfg) version;
          targetNamespace = "longhorn-system";
          createNamespace = true;
          # By default, k3s uninstalls a release whose upgrade has failed.
          failurePolicy = "abort";
          valuesContent = builtins.toJSON {
            defaultSettings = {
              createDefaultDiskLabeledNodes = true;
              defaultDataPath = cfg.dataPath;
            }
            # By default, Longhorn blocks the drain of a machine that has the last replica of a volume.
            // lib.optionalAttrs (replicas == 1) { nodeDrainPolicy = "allow-if-replica-is-stopped"; };
            persistence.defaultClassReplicaCount = replicas;
          };
        };
      };
    };
  };
}
