# Returns the mistakes in the warnings about the address of the first releases, and in the images that replace their registry.
self:
let
  inherit (self.inputs.nixpkgs) lib;
  unowned = import ../../lib/unowned.nix { inherit lib; };
  released = ../released/f8244fb/repository;
  old = (import (released + "/flake.nix")).inputs.hatrack.url;
  path = lib.removePrefix "github:" old;

  hostsOf =
    folder:
    let
      outputs = (import (folder + "/flake.nix")).outputs {
        self = outputs;
        hatrack = self;
      };
    in
    outputs.nixosConfigurations;
  # `nix run .#init` has not run for the clusters below.
  withoutInit = {
    hatrack.secrets.file = lib.mkForce null;
    hatrack.k3s.tokenFile = "/run/token";
  };
  warningsOf = host: module: (host.extendModules { modules = [ module ]; }).config.warnings;
  isOnly = start: warnings: map (lib.hasPrefix start) warnings == [ true ];

  # A control plane with these settings, a worker, and a machine outside Kubernetes.
  cluster =
    settings:
    lib.mapAttrs (_: host: host.config) (
      self.lib.mkCluster {
        modules = [
          withoutInit
          { system.stateVersion = "26.05"; }
        ];
        hosts = lib.mapAttrs (_: host: host // { system = "x86_64-linux"; }) {
          server = {
            class = "control-plane";
            modules = [ { hatrack = settings; } ];
          };
          worker.class = "worker";
          phones.class = "phone-orchestrator";
        };
      }
    );
  imported = config: map (image: image.imageName) config.services.k3s.images;
  both = [
    "localhost/hatrack"
    "localhost/hatrack-operator"
  ];
  applies = config: config.systemd.services ? hatrack-workloads;
  plain = cluster { };
  agents = cluster { society.agents.enable = true; };
  own = cluster {
    society.agents = {
      enable = true;
      workloads = false;
    };
  };
  argocd = cluster {
    society.agents.enable = true;
    argocd.enable = true;
  };
  runs = cluster { society.runs.enable = true; };
  # The parts of runs that a host has.
  partsOf =
    config:
    lib.filter (name: config.systemd.services ? ${name}) [
      "hatrack-dra"
      "hatrack-runs"
    ]
    ++ lib.optional (config.hatrack.agent.settings.runs or false) "runs = true"
    ++ imported config;
  links = agents.worker.systemd.tmpfiles.settings."10-k3s";

  promises = {
    "a repository of the releases gets one warning, about its input" =
      isOnly "inputs.hatrack.url in flake.nix is ${old}," (hostsOf released).control-1.config.warnings;
    "a repository with another input gets no warning" =
      (hostsOf ../released/374033c9/repository).gpu-1.config.warnings == [ ];
    "the old repository of Argo CD gets one warning" = isOnly "hatrack.argocd.repository is" (
      warningsOf self.nixosConfigurations.control-1 {
        hatrack.argocd.repository = lib.mkForce "https://github.com/${path}";
      }
    );
    "each spelling of the address is found" = lib.all (url: unowned.ofArgoCd url != [ ]) [
      "${old}/main"
      "git+https://github.com/${lib.toUpper path}.git?ref=main"
      "git@github.com:${path}.git"
    ];
    "other addresses get no warning" = lib.all (url: unowned.ofArgoCd url == [ ]) [
      null
      "${old}-fork"
      "https://example.org/${path}"
    ];
    "a caller without a position gets no warning" = unowned.ofCaller "hosts" { } == [ ];

    "VXLAN is open to all by default, and else to the named networks" =
      let
        inherit ((cluster { k3s.podTrafficFrom = [ "10.0.0.0/24" ]; }).server.networking) firewall;
      in
      lib.elem 8472 plain.server.networking.firewall.allowedUDPPorts
      && !lib.elem 8472 firewall.allowedUDPPorts
      && lib.hasInfix "-s 10.0.0.0/24 --dport 8472" firewall.extraCommands;

    "Longhorn on the server alone is a warning on each other member" =
      lib.mapAttrs (_: it: lib.any (lib.hasPrefix "the cluster has Longhorn") it.warnings) (cluster {
        longhorn.enable = true;
      }) == {
        server = false;
        worker = true;
        phones = false;
      };

    "a volume has no more replicas than there are storage machines" =
      let
        longhorn = {
          enable = true;
          replicas = 3;
        };
        chart = (cluster { inherit longhorn; }).server.services.k3s.manifests.longhorn.content;
      in
      (builtins.fromJSON chart.spec.valuesContent).persistence.defaultClassReplicaCount == 1;

    "no image is built by default" =
      imported plain.server ++ imported plain.worker == [ ] && !applies plain.server;
    "each node imports the images if one host has AI agents" =
      imported agents.server == both && imported agents.worker == both && imported agents.phones == [ ];
    "only a control plane applies the controller" = applies agents.server && !applies agents.worker;
    "the link of an image has its hash, and tmpfiles removes it" = lib.all (
      image:
      image.name == "hatrack-image-${baseNameOf image.outPath}"
      && links ? "/var/lib/rancher/k3s/agent/images/${image.name}"
      && lib.elem "r /var/lib/rancher/k3s/agent/images/hatrack-image-*" agents.worker.systemd.tmpfiles.rules
    ) agents.worker.services.k3s.images;
    "the controller and the images can be left out" =
      imported own.server ++ imported own.worker == [ ] && !applies own.server;
    "a controller without its image is refused" =
      lib.any (a: !a.assertion && lib.hasPrefix "hatrack.society.agents.images is off" a.message)
        (cluster {
          society.agents = {
            enable = true;
            images = false;
          };
        }).server.assertions;
    "with Argo CD, the nodes only import the images" =
      imported argocd.worker == both && !applies argocd.server;

    "runs are off by default" = partsOf plain.server ++ partsOf plain.worker == [ ];
    "the option of runs on a control plane reaches each member of Kubernetes, and no other host" =
      partsOf runs.server == [
        "hatrack-dra"
        "hatrack-runs"
        "runs = true"
      ]
      ++ both
      &&
        partsOf runs.worker == [
          "hatrack-dra"
          "runs = true"
        ]
        ++ both
      && partsOf runs.phones == [ ];
    "runs bring no workload controller" = !applies runs.server;
  };
in
map (promise: "not true: ${promise}") (lib.attrNames (lib.filterAttrs (_: holds: !holds) promises))
