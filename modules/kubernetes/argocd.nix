# Argo CD. k3s installs it, and it applies the manifests of a Git repository.
{
  config,
  lib,
  ...
}:
let
  inherit (lib) mkOption types;
  cfg = config.hatrack.argocd;
  # Without these health checks, Argo CD shows a request as healthy even if it is held.
  health =
    lib.mapAttrs'
      (kind: file: {
        name = "resource.customizations.health.society.zeta.io_${kind}";
        value = builtins.readFile file;
      })
      {
        ClusterNode = ../../k8s/apps/health/clusternode.lua;
        Hat = ../../k8s/apps/health/hat.lua;
        HatBinding = ../../k8s/apps/health/hatbinding.lua;
        Agent = ../../k8s/apps/health/agent.lua;
        Memory = ../../k8s/apps/health/memory.lua;
        Proposal = ../../k8s/apps/health/proposal.lua;
        Umwelt = ../../k8s/apps/health/umwelt.lua;
      };
  serves = config.hatrack.k3s.enable && config.hatrack.k3s.role == "server";
in
{
  _class = "nixos";

  options.hatrack.argocd = {
    enable = lib.mkEnableOption "Argo CD, which k3s installs on the control plane";

    version = mkOption {
      type = types.str;
      default = "10.11.6";
      description = "Version of the Helm chart `argo-cd`.";
    };

    repository = mkOption {
      type = types.nullOr types.str;
      default = null;
      example = "https://example.org/cluster.git";
      description = "Git repository whose manifests Argo CD applies.";
    };

    revision = mkOption {
      type = types.str;
      default = "HEAD";
      description = "Branch, tag or commit of the repository.";
    };

    path = mkOption {
      type = types.str;
      default = "k8s";
      description = "Folder with the manifests in the repository.";
    };
  };

  config = lib.mkIf cfg.enable {
    assertions = [
      {
        assertion = cfg.repository != null;
        message = "hatrack.argocd.repository is not set: set it to the Git repository whose manifests Argo CD applies.";
      }
    ];

    warnings = (import ../../lib/unowned.nix { inherit lib; }).ofArgoCd cfg.repository;

    services.k3s.manifests = lib.mkIf serves {
      argocd.content = {
        apiVersion = "helm.cattle.io/v1";
        kind = "HelmChart";
        metadata = {
          name = "argocd";
          namespace = "kube-system";
        };
        spec = {
          repo = "https://argoproj.github.io/argo-helm";
          chart = "argo-cd";
          inherit (cfg) version;
          targetNamespace = "argocd";
          createNamespace = true;
          # By default, k3s uninstalls a release whose upgrade has failed.
          failurePolicy = "abort";
          valuesContent = builtins.toJSON { configs.cm = health; };
        };
      };

      # Same as k8s/apps/hatrack.yaml, with the repository of this cluster. k3s retries until Argo CD has created the resource type.
      argocd-root.content = {
        apiVersion = "argoproj.io/v1alpha1";
        kind = "Application";
        metadata = {
          name = "hatrack";
          namespace = "argocd";
        };
        spec = {
          project = "default";
          source = {
            repoURL = cfg.repository;
            targetRevision = cfg.revision;
            inherit (cfg) path;
          };
          destination = {
            server = "https://kubernetes.default.svc";
            namespace = "society-system";
          };
          syncPolicy = {
            automated.selfHeal = true;
            # Removing a manifest by mistake must not delete nodes of the cluster.
            automated.prune = false;
            syncOptions = [
              "ServerSideApply=true"
              "RespectIgnoreDifferences=true"
            ];
          };
          ignoreDifferences = [
            {
              group = "society.zeta.io";
              kind = "HatBinding";
              jqPathExpressions = [
                ".spec.cosignedBy"
                ".spec.verdicts"
              ];
            }
          ];
        };
      };
    };
  };
}
