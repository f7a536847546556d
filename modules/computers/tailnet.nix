# A private network from the computers of people and lenders to the hosts. The hosts do not speak to each other over it.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  inherit (lib) mkOption types;
  inherit (config.hatrack) cluster host k3s;
  inherit (config.services) headscale openssh tailscale;
  cfg = config.hatrack.tailnet;

  dnsName = "([a-z0-9]([-a-z0-9]*[a-z0-9])?\\.)+[a-z]([-a-z0-9]*[a-z0-9])?";
  publicName = lib.removePrefix "https://" (toString cfg.url);
  stunPort = 3478;

  # A host of lib.mkHost knows only itself.
  hosts = cluster.hosts // {
    ${host.name} = {
      inherit (host) address;
      tailnet = cfg.shared;
    };
  };
  members = lib.filterAttrs (_: facts: facts.tailnet or null != null) hosts;
  server = members.${toString cfg.server} or null;

  tagOf = name: "tag:host-${name}";
  accept =
    source: visitors:
    let
      destinations =
        name: facts: map (port: "${tagOf name}:${toString port}") facts.tailnet.ports.${visitors};
      dst = lib.concatLists (lib.mapAttrsToList destinations members);
    in
    lib.optional (dst != [ ]) {
      inherit dst;
      action = "accept";
      proto = "tcp";
      src = [ source ];
    };
  policy = {
    groups."group:people" = map (name: "${name}@") cfg.people;
    # A tag has no owner, so no computer can ask for it. It comes only with a key that the administrator has made.
    tagOwners = lib.genAttrs ([ "tag:lender" ] ++ map tagOf (lib.attrNames members)) (_: [ ]);
    acls = accept "group:people" "people" ++ accept "tag:lender" "lenders";
  };

  # Not a unit: that would fail each update while Headscale is down. `cat` makes a pipe, because /dev/stdin cannot open a socket.
  join = pkgs.writeShellScriptBin "hatrack-tailnet-join" ''
    cat | ${lib.getExe tailscale.package} up --auth-key=file:/dev/stdin ${lib.escapeShellArgs tailscale.extraUpFlags} "$@"
  '';

  ofMember = {
    assertions = [
      {
        assertion = cfg.url != null;
        message = "hatrack.tailnet.url of ${host.name} is not set: set it for all hosts to the public address of Headscale, such as https://tailnet.example.org.";
      }
      {
        assertion = server != null;
        message = "hatrack.tailnet.server of ${host.name} must name a host of the same lib.mkCluster with hatrack.tailnet.enable: choose among ${toString (lib.attrNames members)}.";
      }
      {
        assertion = lib.all (facts: facts.tailnet.common == cfg.shared.common) (lib.attrValues members);
        message = "hatrack.tailnet of ${host.name} differs from that of another host: set server, url, domain and people once for all hosts.";
      }
      {
        assertion = !lib.hasSuffix ".${cfg.domain}" ".${publicName}";
        message = "hatrack.tailnet.url of ${host.name} is inside hatrack.tailnet.domain, where no computer could find it: choose another domain.";
      }
    ];

    services.tailscale = {
      enable = true;
      disableTaildrop = true;
      disableUpstreamLogging = true;
      # Cilium ignores an interface with this prefix. Otherwise it would lower the MTU of all pods to that of Tailscale.
      interfaceName = lib.mkIf config.hatrack.cilium.enable (lib.mkDefault "cni-tailnet");
      openFirewall = true;
      extraUpFlags = [
        "--login-server=${toString cfg.url}"
        "--hostname=${host.name}"
        # MagicDNS would replace /etc/resolv.conf, which the pods inherit.
        "--accept-dns=false"
        # The rules of tailscaled would accept everything from the tailnet, before those of NixOS.
        "--netfilter-mode=off"
        "--reset"
        "--timeout=60s"
      ];
    };
    environment.systemPackages = [ join ];

    networking.firewall.interfaces.${tailscale.interfaceName}.allowedTCPPorts = cfg.shared.ports.people;
    # Many routers do not forward their public address for the machines behind them.
    networking.hosts = lib.mkIf (server.address or null != null) {
      ${server.address} = [ publicName ];
    };

    hatrack.k3s.tlsNames = [ "${host.name}.${cfg.domain}" ];
  };

  ofServer = {
    assertions = [
      {
        assertion = with headscale.settings.policy; mode == "file" && path != null;
        message = "services.headscale.settings.policy of ${host.name} names no file, so every computer could reach every other: remove your setting.";
      }
    ];

    services.headscale = {
      enable = true;
      address = lib.mkDefault "[::]";
      port = lib.mkDefault 443;
      settings = {
        server_url = toString cfg.url;
        tls_letsencrypt_hostname = lib.mkDefault publicName;
        tls_letsencrypt_challenge_type = lib.mkDefault "TLS-ALPN-01";
        # With TLS, Headscale offers its administration on all addresses.
        grpc_listen_addr = lib.mkDefault "127.0.0.1:50443";
        policy.mode = "file";
        policy.path = pkgs.writeText "hatrack-tailnet-policy.json" (builtins.toJSON policy);
        dns = {
          base_domain = cfg.domain;
          magic_dns = true;
          # A computer keeps its own name servers for all other names.
          override_local_dns = lib.mkDefault false;
        };
        # A relay of our own, in place of those of Tailscale Inc., for networks that pass only HTTPS.
        derp = {
          urls = lib.mkDefault [ ];
          server = {
            enabled = true;
            region_code = "hatrack";
            region_id = 999;
            region_name = host.name;
            stun_listen_addr = ":${toString stunPort}";
            verify_clients = true;
          };
        };
      };
    };

    networking.firewall.allowedTCPPorts = [ 443 ];
    networking.firewall.allowedUDPPorts = [ stunPort ];
  };
in
{
  _class = "nixos";

  options.hatrack.tailnet = {
    enable = lib.mkEnableOption "Tailscale, through which people and lenders reach this host from anywhere";

    server = mkOption {
      type = types.nullOr types.str;
      default = null;
      example = "control-1";
      description = "Name of the host that runs Headscale.";
    };

    url = mkOption {
      type = types.nullOr (
        types.strMatching "https://${dnsName}"
        // {
          description = "https:// and a DNS name in lower case, without a port or path";
        }
      );
      default = null;
      example = "https://tailnet.example.org";
      description = "Address of Headscale on the Internet. Its TCP port 443 and UDP port 3478 must lead to the server.";
    };

    domain = mkOption {
      type = types.strMatching dnsName // {
        description = "DNS name in lower case, with a dot";
      };
      default = "tailnet.internal";
      description = "Computers find each host as `NAME.DOMAIN`. The certificate of an API server has this name.";
    };

    people = mkOption {
      type = types.listOf (types.strMatching "[a-z][-._a-z0-9]+");
      default = [ ];
      example = [ "ada" ];
      description = "Users of Headscale whose computers reach ssh, the API servers and the queue of {option}`hatrack.lending`.";
    };

    shared = mkOption {
      type = types.raw;
      readOnly = true;
      internal = true;
      description = "Facts for the other hosts, or null outside the tailnet.";
      default =
        let
          lenders = with config.hatrack.lending; lib.optional enable port;
          ssh = lib.optionals openssh.enable openssh.ports;
          people = ssh ++ lib.optional (k3s.enable && k3s.role == "server") 6443 ++ lenders;
          common = lib.getAttrs [ "domain" "people" "server" "url" ] cfg;
          ports = { inherit lenders people; };
        in
        if cfg.enable then { inherit common ports; } else null;
    };
  };

  config = lib.mkMerge [
    (lib.mkIf cfg.enable ofMember)
    (lib.mkIf (cfg.enable && cfg.server == host.name) ofServer)
  ];
}
