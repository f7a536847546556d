# Lends hats to other clusters: `hatrack peer serve` with an unprivileged sshd of its own, on a control plane.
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
    society
    ;
  inherit (config.services) openssh;
  cfg = config.hatrack.peers;
  port = toString cfg.port;

  access = import ../../lib/client-certificate.nix { inherit lib pkgs; } {
    user = "lender";
    unit = "hatrack-peers.service";
  };

  ownAddress = lib.defaultTo host.name host.address;
  # A node that reports its own address could lead peers to any machine.
  nodes = lib.filterAttrs (_: facts: facts.address != null) (
    cluster.hosts // { ${host.name} = host; }
  );
  command = [
    (lib.getExe pkgs.hatrack)
    "peer"
    "serve"
    "--state=/var/lib/hatrack-peers"
    "--address=${cfg.address}"
    "--listen=0.0.0.0:${port}"
  ]
  ++ lib.optional config.networking.enableIPv6 "--listen=[::]:${port}"
  ++ lib.optional (host.profile != null) "--profile=${host.profile}"
  ++ lib.mapAttrsToList (_: facts: "--node-address=${facts.name}=${facts.address}") nodes;
in
{
  _class = "nixos";

  options.hatrack.peers = {
    enable = lib.mkEnableOption "peers" // {
      description = ''
        Whether this control plane lends hats to the peers of `hatrack peer add`. They see {option}`hatrack.host.profile` as the profile
        of the cluster. Without {option}`hatrack.society.enable`, as with Argo CD, apply `k8s/peers` yourself.
      '';
    };

    address = mkOption {
      type = types.strMatching "([A-Za-z0-9][-A-Za-z0-9.]*|[[][0-9a-fA-F:.]+])(:[0-9]+)?" // {
        description = "HOST or HOST:PORT, with an IPv6 address in brackets";
      };
      default = if lib.hasInfix ":" ownAddress then "[${ownAddress}]" else ownAddress;
      defaultText = lib.literalMD "{option}`hatrack.host.address`, or else the name of the host";
      example = "cellar.example.org:22022";
      description = "Where peers reach this machine. Name a port if a router forwards another one to {option}`hatrack.peers.port`.";
    };

    port = mkOption {
      type = types.ints.between 1024 65535;
      default = 2222;
      description = "TCP port of the sshd for peers. The firewall opens it to all addresses.";
    };
  };

  config = lib.mkIf cfg.enable {
    assertions = [
      {
        assertion = k3s.enable && k3s.role == "server";
        message = "hatrack.peers.enable is set on ${host.name}, which runs no control plane: set it on a control plane. The machine that wears a lent hat needs only hatrack.peers.servicePorts.";
      }
      {
        assertion = openssh.enable -> !lib.elem cfg.port openssh.ports;
        message = "hatrack.peers.port of ${host.name} is also in services.openssh.ports, but peers have an sshd of their own: choose another port.";
      }
    ];

    # With the numbers of society.nix, the fence precedes the rights that it limits, and the links go when this option does.
    services.k3s.manifests = lib.mkIf society.enable {
      hatrack-1-peers-namespace.source = ../../k8s/peers/namespace.yaml;
      hatrack-4-peers-fence.source = ../../k8s/peers/fence.yaml;
      hatrack-5-peers-lenders.source = ../../k8s/peers/lenders.yaml;
      hatrack-5-peers-rbac.source = ../../k8s/peers/rbac.yaml;
    };

    networking.firewall.allowedTCPPorts = [ cfg.port ];

    users.users.hatrack-peers = {
      isSystemUser = true;
      group = "hatrack-peers";
      description = "hatrack peers";
      # sshd starts the shell for each connection of a peer, and bash would read /etc/bashrc each time.
      shell = lib.getExe pkgs.dash;
    };
    users.groups.hatrack-peers = { };

    systemd.services.hatrack-peers-access = access.service;
    systemd.timers.hatrack-peers-access = access.timer;
    systemd.services.hatrack-peers = rec {
      description = "Lending of hats to peers";
      wantedBy = [ "multi-user.target" ];
      wants = [
        "hatrack-peers-access.service"
        "network-online.target"
      ];
      after = wants;
      path = [ openssh.package ];
      environment.KUBECONFIG = "%d/kubeconfig";
      unitConfig.StartLimitIntervalSec = 0;
      serviceConfig = import ../../lib/hardening.nix // {
        ExecStart = toString command;
        # It fails until the manifests are applied.
        Restart = "always";
        RestartSec = 5;
        # If sshd got the signal first, its end would count as a failure.
        KillMode = "mixed";

        User = "hatrack-peers";
        Group = "hatrack-peers";
        LoadCredential = "kubeconfig:${access.kubeconfig}";
        # Peers pin the host key in it.
        StateDirectory = "hatrack-peers";
        StateDirectoryMode = "0700";
        UMask = "0077";

        # Each connection is a process, and peers must not starve the API server.
        CPUWeight = 50;
        MemoryMax = "1G";
        TasksMax = 2048;
        # The other connections outlive one that the kernel kills.
        OOMPolicy = "continue";

        PrivateDevices = true;
        # Without netlink, sshd takes the kernel for one without auditing, and continues.
        RestrictAddressFamilies = [
          "AF_INET"
          "AF_INET6"
          "AF_UNIX"
        ];
      };
    };
  };
}
