# The component for `hatrack build`: the control planes apply it, and each member of Kubernetes pulls from its registry.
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
    k3s
    longhorn
    society
    ;
  inherit (import ../../lib/components.nix { inherit config lib; }) allBuilds builds hasBuilds;
  cfg = society.builds;
  hosts = lib.attrValues cluster.hosts;
  applies = k3s.role == "server" && society.enable;

  controller = import ../../lib/controller.nix { inherit config lib pkgs; };

  name = "registry.society-registry.svc";
  registry = "${name}:5000";
  hostsPath = "/var/lib/rancher/k3s/agent/etc/containerd/certs.d/${registry}/hosts.toml";
  hostsFile = pkgs.writeText "hosts.toml" ''
    server = "http://${registry}"

    [host."http://${registry}"]
    capabilities = ["pull", "resolve"]
  '';

  # For pods with user namespaces. This k3s also has containerd 2.
  oldestKubernetes = "1.33";
  oldestKernel = "6.3";
  kubernetes = config.services.k3s.package.version or oldestKubernetes;
  kernel = config.boot.kernelPackages.kernel.version;

  # With Longhorn, k3s has two default classes, and a claim would get the newest that exists at that moment.
  storageClass =
    if builds.volume.storageClass != null then
      builds.volume.storageClass
    else if longhorn.enable && (longhorn.storage || lib.any (host: host.stores or false) hosts) then
      "longhorn"
    else
      "local-path";

  storageDriver = {
    name = "s3";
    inherit (builds.s3) bucket region;
  }
  // lib.optionalAttrs (builds.s3.endpoint != null) {
    regionendpoint = builds.s3.endpoint;
    forcepathstyle = true;
    secure = lib.hasPrefix "https:" builds.s3.endpoint;
  };
  hasKeys = cfg.enable && cfg.s3 != null;
  isSetOnServer = lib.any (host: host.serves or false && host.builds or null != null) hosts;

  s3.options = {
    bucket = mkOption {
      type = types.nonEmptyStr;
      description = "Name of a bucket that exists, and holds nothing else.";
    };
    credentialsFile = mkOption {
      type = import ../../lib/secret-path.nix { inherit lib; };
      description = ''
        File on the control plane with the lines `AWS_ACCESS_KEY_ID=...` and `AWS_SECRET_ACCESS_KEY=...`, without quotes. After a
        change, restart `hatrack-builds.service`.
      '';
    };
    endpoint = mkOption {
      type = types.nullOr (types.strMatching "https?://[^@]+");
      default = null;
      example = "https://s3.example.org";
      description = "URL of the server. With `null`, it is that of Amazon.";
    };
    region = mkOption {
      type = types.nonEmptyStr;
      default = "us-east-1";
      description = "Region of the bucket.";
    };
  };
in
{
  _class = "nixos";

  options.hatrack.society.builds = {
    enable = lib.mkEnableOption "builds" // {
      description = ''
        Whether the cluster has the component for `hatrack build`. Set it on a control plane, whose other settings of `builds` then hold
        for the cluster, and update all hosts. The control planes apply and run the controller and the registry, create the hats
        `builder` and `golden` once, and start the build of the runner's image. Each member of Kubernetes imports the images of hatrack,
        and pulls from the registry. Without {option}`hatrack.society.enable`, as with Argo CD, apply `k8s/builds` yourself: `volume` and
        `s3` then have no effect.
      '';
    };

    address = mkOption {
      type = import ../../lib/ip-address.nix { inherit lib; };
      # Kubernetes gives out the first 256 addresses of k3s' range last.
      default = if lib.hasInfix ":" (toString host.address) then "fd00:43::50" else "10.43.0.50";
      defaultText = lib.literalMD "`10.43.0.50`, or `fd00:43::50` on a host with an IPv6 address";
      description = ''
        Cluster IP of the registry, in the range of Services. The hosts have it in `/etc/hosts`. If you apply `k8s/builds` yourself, it
        must equal `spec.clusterIP` of the Service `society-registry/registry`.
      '';
    };

    volume = {
      size = mkOption {
        type = types.strMatching "[1-9][0-9]*[MGT]i";
        default = "50Gi";
        description = "Size of the registry's volume. The class `local-path` does not enforce it.";
      };

      storageClass = mkOption {
        type = types.nullOr types.nonEmptyStr;
        default = null;
        description = ''
          Storage class of the registry's volume, which cannot change later. With `null`, it is `longhorn` if the control planes have
          Longhorn, and else `local-path`: a folder on the system's disk of one control plane.
        '';
      };
    };

    s3 = mkOption {
      type = types.nullOr (types.submodule s3);
      default = null;
      description = ''
        Bucket in which the registry keeps the images. It still needs the volume, for the times of pushes and pulls. A change of this
        option moves no images.
      '';
    };

    shared = mkOption {
      type = types.nullOr types.attrs;
      default =
        if cfg.enable then
          {
            inherit (cfg) address volume;
            s3 = lib.mapNullable (s3: { inherit (s3) bucket endpoint region; }) cfg.s3;
          }
        else
          null;
      readOnly = true;
      internal = true;
      description = "The settings that this host gives to the cluster.";
    };
  };

  config = lib.mkIf (k3s.enable && hasBuilds) {
    assertions = [
      {
        assertion = lib.length allBuilds == 1;
        message = "the hosts with hatrack.society.builds.enable have different settings of hatrack.society.builds, so the control planes would undo each other's work: enable it on one host, or set it once for all.";
      }
      {
        assertion = society.agents.images;
        message = "hatrack.society.agents.images is off on ${host.name}, but the pods of builds need these images on each member of Kubernetes: switch it on, or switch hatrack.society.builds.enable off.";
      }
      {
        assertion = lib.versionAtLeast kubernetes oldestKubernetes;
        message = "services.k3s.package of ${host.name} has version ${kubernetes}, but builds need Kubernetes ${oldestKubernetes} or later: upgrade it, or switch hatrack.society.builds.enable off.";
      }
      {
        assertion = lib.versionAtLeast kernel oldestKernel;
        message = "boot.kernelPackages of ${host.name} has version ${kernel}, but builds need Linux ${oldestKernel} or later: upgrade it, or switch hatrack.society.builds.enable off.";
      }
      {
        assertion = config.security.allowUserNamespaces;
        message = "security.allowUserNamespaces is off on ${host.name}, but each build runs in a user namespace: switch it on, or switch hatrack.society.builds.enable off.";
      }
      {
        assertion = applies && builds.s3 != null -> hasKeys || isSetOnServer;
        message = "hatrack.society.builds.s3 is set on no control plane, and only those read its credentialsFile: set hatrack.society.builds on ${host.name}.";
      }
    ];

    # The hosts do not ask the DNS of the cluster.
    networking.hosts.${builds.address} = [ name ];

    # Not registries.yaml, which belongs to the owner and needs a restart of k3s. k3s leaves the folders here that it has not written, and
    # containerd reads them at each pull.
    systemd.tmpfiles.settings."10-hatrack-builds".${hostsPath}."L+".argument = "${hostsFile}";

    hatrack.secrets.paths = lib.mkIf (applies && hasKeys) {
      "hatrack.society.builds.s3.credentialsFile" = cfg.s3.credentialsFile;
    };

    systemd.services.hatrack-builds = lib.mkIf applies (
      lib.mkMerge [
        (controller {
          description = "Deployment of the controller and the registry of hatrack's builds";
          script = ./builds.sh;
          environment = {
            ADDRESS = builds.address;
            DEPLOYMENT = "hatrack-builds";
            FIRST_HATS = "${./first-hats.sh}";
            MANIFESTS = "${../../k8s/builds}";
            S3 = lib.mkIf (builds.s3 != null) (builtins.toJSON storageDriver);
            SIZE = builds.volume.size;
            STORAGE_CLASS = storageClass;
            WORKLOADS = "${./workloads.sh}";
          };
        })
        (lib.mkIf hasKeys {
          environment.S3_KEYS = "%d/s3";
          serviceConfig.LoadCredential = "s3:${cfg.s3.credentialsFile}";
        })
      ]
    );
  };
}
