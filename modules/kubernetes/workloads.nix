# The pods of the component for AI agents, without a registry: k3s imports the images, and a control plane applies the workload controller.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  inherit (config.hatrack) cluster k3s society;
  cfg = society.agents;

  # With its cache of imports, k3s skips a file whose name, size and time are known. All files of the Nix store have the same time, so
  # the name has the hash.
  renamed =
    image:
    image
    // {
      name = "hatrack-image-${builtins.unsafeDiscardStringContext (baseNameOf image.outPath)}";
    };

  controller = import ../../lib/controller.nix { inherit config lib pkgs; };
  inherit (import ../../lib/components.nix { inherit config lib; }) hasBuilds hasRuns;
in
{
  _class = "nixos";

  options.hatrack.society.agents = {
    workloads = lib.mkOption {
      type = lib.types.bool;
      default = true;
      description = ''
        Whether {option}`hatrack.society.agents.enable` includes the workload controller and the images of hatrack. Switch it off if
        your agents run outside Kubernetes, or if you run the controller yourself.
      '';
    };

    images = lib.mkOption {
      type = lib.types.bool;
      default =
        cfg.enable && cfg.workloads
        || lib.any (host: host.runsAgents or false) (lib.attrValues cluster.hosts)
        || hasRuns
        || hasBuilds;
      defaultText = lib.literalMD "whether a host of the cluster has `agents.enable` and `agents.workloads`, `runs.enable` or `builds.enable`";
      description = "Whether k3s on this machine imports the images of hatrack.";
    };
  };

  config = lib.mkIf k3s.enable (
    lib.mkMerge [
      {
        # The k3s module leaves the links of earlier systems, and k3s would import an old image over the new one.
        systemd.tmpfiles.rules = [ "r /var/lib/rancher/k3s/agent/images/hatrack-image-*" ];

        # k3s also pins them, so that the kubelet does not delete them when the disk fills.
        services.k3s.images = lib.mkIf cfg.images (
          map renamed [
            pkgs.hatrack-image
            pkgs.hatrack-operator-image
          ]
        );
      }
      (lib.mkIf (k3s.role == "server" && society.enable && cfg.enable && cfg.workloads) {
        assertions = [
          {
            assertion = cfg.images;
            message = "hatrack.society.agents.images is off on ${config.networking.hostName}, which runs the workload controller: switch it on, or switch hatrack.society.agents.workloads off.";
          }
        ];

        systemd.services.hatrack-workloads = controller {
          description = "Deployment of the workload controller of hatrack";
          environment.MANIFESTS = "${../../k8s/agents/workloads}";
        };
      })
    ]
  );
}
