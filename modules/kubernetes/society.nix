# The manifests of hatrack, for clusters without Argo CD. k3s applies resource types, admission policies and roles at each start, so
# that they match this version. The limits and the first hats belong to people once they exist, so a unit creates them only once.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  cfg = config.hatrack.society;
  serves = config.hatrack.k3s.enable && config.hatrack.k3s.role == "server";

  # k3s applies the files in the order of their names. A policy takes effect only if the resource type that it checks exists before.
  # Until its parameter, the HatPolicy, exists, it refuses every binding.
  manifest = order: source: {
    name = "hatrack-${toString order}-${lib.removeSuffix ".yaml" (baseNameOf source)}";
    value = { inherit source; };
  };
  filesOf =
    path: leave:
    lib.subtractLists ([ "kustomization.yaml" ] ++ leave) (
      lib.attrNames (lib.filterAttrs (_: type: type == "regular") (builtins.readDir path))
    );
  folder =
    order: path: leave:
    map (file: manifest order (path + "/${file}")) (filesOf path leave);

  policy = import ../../lib/checked-policy.nix {
    inherit pkgs;
  } config.networking.hostName cfg.policy;
  hats = lib.fileset.toSource {
    root = ../../k8s/hats;
    fileset = lib.fileset.unions (
      map (file: ../../k8s/hats + "/${file}") (filesOf ../../k8s/hats [ "policy.yaml" ])
    );
  };
  giveOnce = pkgs.writeShellApplication {
    name = "hatrack-first-hats";
    runtimeInputs = [
      pkgs.coreutils
      pkgs.jq
      pkgs.kubectl
    ];
    text = builtins.readFile ./first-hats.sh;
  };
in
{
  _class = "nixos";

  options.hatrack.society = {
    enable = lib.mkEnableOption "the manifests of hatrack, which k3s applies on the control plane" // {
      default = !config.hatrack.argocd.enable;
      defaultText = lib.literalExpression "!config.hatrack.argocd.enable";
    };

    agents.enable = lib.mkEnableOption "the component for AI agents: its resource types, policies and roles, the workload controller, and the images";

    runs.enable = lib.mkEnableOption "runs" // {
      description = ''
        Whether the cluster has the component for `hatrack run`. Set it on a control plane, and update all hosts: the control planes
        apply the controller, and each member of Kubernetes imports the images and runs the kubelet plugin `hatrack-dra`. Where hats get
        NVIDIA's GPUs, their CDI names become UUIDs in place of indexes. Without {option}`hatrack.society.enable`, as with Argo CD, apply
        `k8s/runs` yourself.
      '';
    };

    policy = lib.mkOption {
      type = lib.types.path;
      default = ../../k8s/hats/policy.yaml;
      defaultText = lib.literalMD "`k8s/hats/policy.yaml` of hatrack";
      example = lib.literalExpression "./k8s/hats/policy.yaml";
      description = "Manifest of the HatPolicy, with the limits of the cluster and the identities of people.";
    };
  };

  config = lib.mkIf serves (
    lib.mkMerge [
      {
        # The k3s module does not remove the links of manifests that are no longer declared, and k3s would still apply them. tmpfiles
        # removes the old links before it creates the current ones.
        systemd.tmpfiles.rules = [ "r /var/lib/rancher/k3s/server/manifests/hatrack-[1-6]-*.yaml" ];
      }
      (lib.mkIf cfg.enable {
        assertions = [
          {
            assertion = builtins.pathExists cfg.policy;
            message = "hatrack.society.policy of ${config.networking.hostName}, ${toString cfg.policy}, does not exist: run `nix run .#init`, then `git add` the file, because a flake sees no others.";
          }
        ];

        services.k3s.manifests = lib.listToAttrs (
          [ (manifest 1 ../../k8s/namespace.yaml) ]
          ++ folder 2 ../../k8s/crds [ ]
          ++ folder 4 ../../k8s/policies [ ]
          # A template that the operator fills in for each machine.
          ++ folder 5 ../../k8s/rbac [ "node.yaml" ]
          # workloads.nix adds the workload controller.
          ++ lib.optionals cfg.agents.enable (
            folder 2 ../../k8s/agents/crds [ ]
            ++ folder 4 ../../k8s/agents/policies [ ]
            ++ folder 5 ../../k8s/agents/rbac [ ]
          )
        );

        systemd.services.hatrack-first-hats = {
          description = "Limits and first hats of the hatrack cluster";
          wantedBy = [ "multi-user.target" ];
          after = [ "k3s.service" ];
          environment = {
            KUBECONFIG = "/etc/rancher/k3s/k3s.yaml";
            POLICY = policy;
            HATS = hats;
          };
          unitConfig.StartLimitIntervalSec = 0;
          serviceConfig = import ../../lib/hardening.nix // {
            Type = "oneshot";
            # A switch restarts an active unit if one of its files has changed.
            RemainAfterExit = true;
            ExecStart = lib.getExe giveOnce;
            # At the first boot, the API server does not have the resource types yet.
            Restart = "on-failure";
            RestartSec = 10;
            TimeoutStartSec = 120;
            PrivateDevices = true;
            RestrictAddressFamilies = [
              "AF_INET"
              "AF_INET6"
              "AF_UNIX"
            ];
            UMask = "0077";
          };
        };
      })
    ]
  );
}
