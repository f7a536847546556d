# Puts hatrack.host.address on an interface, for networks without DHCP. systemd-networkd does it, because it can find a port by its MAC
# address. The other ports still use DHCP, and the interfaces of pods are left alone.
{ config, lib, ... }:
let
  inherit (lib) mkOption types;
  inherit (config.hatrack) host;
  inherit (config) networking;
  cfg = config.hatrack.staticAddress;
  ipAddress = import ../../lib/ip-address.nix { inherit lib; };

  macPattern = "[0-9a-fA-F]{2}([-:][0-9a-fA-F]{2}){5}";
  isMac = interface: interface != null && builtins.match macPattern interface != null;
  isNamed = cfg.interface != null && !isMac cfg.interface;

  isIPv6 = lib.hasInfix ":";
  isV4 = !isIPv6 (toString host.address);
  width = if isV4 then 32 else 128;
  hasPrefix = cfg.prefixLength != null && cfg.prefixLength <= width;
  isComplete = host.address != null && hasPrefix && cfg.interface != null;
  cidr = "${toString host.address}/${toString cfg.prefixLength}";

  # Of IPv4.
  number =
    address: lib.foldl' (sum: octet: sum * 256 + lib.toInt octet) 0 (lib.splitString "." address);
  size = lib.foldl' (product: _: product * 2) 1 (lib.range (cfg.prefixLength + 1) 32);
  position = lib.mod (number host.address) size;
  # Hosting providers give a single address, with a gateway outside of it. A gateway of IPv6 is usually link-local.
  reachesGateway =
    if isV4 then
      !isIPv6 cfg.gateway && (size == 1 || number cfg.gateway / size == number host.address / size)
    else
      isIPv6 cfg.gateway;

  # The first unit that matches a port wins. NixOS writes its own settings for a named interface, such as VLANs, to 40-NAME.
  unit = if isNamed then "40-${cfg.interface}" else "10-static-address";
in
{
  _class = "nixos";

  options.hatrack.staticAddress = {
    enable = lib.mkEnableOption "{option}`hatrack.host.address` as a static address, in place of one from DHCP";

    interface = mkOption {
      type = types.nullOr (
        types.strMatching "${macPattern}|[-_.a-zA-Z0-9]{1,15}"
        // {
          description = "MAC address, or name of a network interface";
        }
      );
      apply = it: if isMac it then lib.toLower (lib.replaceStrings [ "-" ] [ ":" ] it) else it;
      default =
        if cfg.enable && lib.length host.macAddresses == 1 then lib.head host.macAddresses else null;
      defaultText = lib.literalMD "the only one of `hatrack.host.macAddresses`";
      example = "a0:36:9f:12:34:56";
      description = "The interface that gets the address. A name can change when a card is added; a MAC address does not.";
    };

    prefixLength = mkOption {
      type = types.nullOr (types.ints.between 1 128);
      default = null;
      example = 24;
      description = "Length of the network's prefix in bits.";
    };

    gateway = mkOption {
      type = types.nullOr ipAddress;
      default = null;
      example = "10.0.0.254";
      description = "The router of the default route.";
    };

    nameServers = mkOption {
      type = types.listOf ipAddress;
      default = [ ];
      example = [ "10.0.0.254" ];
      description = "Addresses of the DNS servers.";
    };
  };

  config = lib.mkMerge [
    {
      assertions = [
        {
          assertion = cfg.interface != null -> cfg.enable;
          message = "hatrack.staticAddress.interface of ${host.name} is set, but the host would use DHCP: set hatrack.staticAddress.enable.";
        }
      ];
    }

    (lib.mkIf cfg.enable {
      assertions = [
        {
          assertion = host.address != null;
          message = "hatrack.staticAddress of ${host.name} has no address: set hatrack.host.address.";
        }
        {
          assertion = hasPrefix;
          message = "hatrack.staticAddress.prefixLength of ${host.name} must be between 1 and ${toString width}: set it to the number after the slash in `ip address`.";
        }
        {
          assertion = cfg.interface != null;
          message = "hatrack.staticAddress.interface of ${host.name} is not set: set it to the MAC address or the name of the port.";
        }
        {
          assertion = isComplete && isV4 && size > 2 -> position != 0 && position != size - 1;
          message = "hatrack.host.address of ${host.name}, ${cidr}, is the first or last address of its network, which no host can have: correct it, or hatrack.staticAddress.prefixLength.";
        }
        {
          assertion = isComplete && cfg.gateway != null -> reachesGateway;
          message = "hatrack.staticAddress.gateway of ${host.name}, ${toString cfg.gateway}, is outside ${cidr}: correct it, or hatrack.staticAddress.prefixLength.";
        }
        {
          assertion = cfg.gateway != null -> cfg.gateway != host.address;
          message = "hatrack.staticAddress.gateway of ${host.name} is its own address: set it to that of the router.";
        }
        {
          assertion = isComplete && isNamed && isV4 -> networking.interfaces.${cfg.interface}.useDHCP != true;
          message = "${toString cfg.interface} of ${host.name} has a static address and uses DHCP: unset networking.interfaces.${toString cfg.interface}.useDHCP.";
        }
        {
          assertion = networking.useNetworkd && !networking.networkmanager.enable;
          message = "hatrack.staticAddress of ${host.name} needs systemd-networkd: unset networking.useNetworkd and networking.networkmanager.enable, or configure the address yourself.";
        }
      ];

      networking.useNetworkd = lib.mkDefault true;
      networking.nameservers = cfg.nameServers;
      # networkd would remove the routes and rules of Cilium when it restarts.
      systemd.network.config.networkConfig = {
        ManageForeignRoutes = lib.mkDefault false;
        ManageForeignRoutingPolicyRules = lib.mkDefault false;
      };
    })

    (lib.mkIf (cfg.enable && isComplete) {
      # A hardware report switches DHCP on for each port, with mkDefault.
      networking.interfaces = lib.mkIf isNamed { ${cfg.interface}.useDHCP = lib.mkOverride 900 (!isV4); };

      systemd.network.networks.${unit} = {
        # A bond or a VLAN has the current address of its port, but no permanent one.
        matchConfig = lib.mkIf (!isNamed) { PermanentMACAddress = cfg.interface; };
        DHCP = if isV4 then "no" else "ipv4";
        address = [ cidr ];
        routes = lib.optional (cfg.gateway != null) {
          Gateway = cfg.gateway;
          GatewayOnLink = true;
        };
      };
    })
  ];
}
