# How `nix run .#update`, `.#netboot` and `.#power` find and reach the machine.
{ config, lib, ... }:
let
  inherit (lib) mkOption types;
  inherit (config.hatrack) agent cluster host;
  inherit (host) power;

  hasController = power.by == "redfish" || power.by == "ipmi";
  sharing = lib.attrNames (
    lib.filterAttrs (
      name: peer: name != host.name && !lib.mutuallyExclusive (peer.macAddresses or [ ]) host.macAddresses
    ) cluster.hosts
  );
in
{
  _class = "nixos";

  options.hatrack = {
    host.macAddresses = mkOption {
      type = types.listOf (
        types.strMatching "[0-9a-fA-F]{2}([-:][0-9a-fA-F]{2}){5}"
        // {
          description = "MAC address such as a0:36:9f:12:34:56";
        }
      );
      apply = map (address: lib.toLower (lib.replaceStrings [ "-" ] [ ":" ] address));
      default = [ ];
      example = [ "a0:36:9f:12:34:56" ];
      description = "Addresses of the network ports by which the machine boots from the network, or is woken.";
    };

    host.power = {
      by = mkOption {
        type = types.nullOr (
          types.enum [
            "redfish"
            "ipmi"
            "wake-on-lan"
          ]
        );
        default = null;
        description = "How `nix run .#power` switches the machine.";
      };

      address = mkOption {
        type = types.nullOr types.str;
        default = null;
        example = "10.0.1.7";
        description = ''
          `HOST` or `HOST:PORT` of the machine's BMC. For Wake-on-LAN, the broadcast address of its network; the default is
          255.255.255.255.
        '';
      };

      user = mkOption {
        type = types.nullOr types.str;
        default = null;
        description = "User of the BMC. The password is the secret `bmc-NAME` in hosts/secrets.yaml.";
      };

      fingerprint = mkOption {
        type = types.nullOr types.str;
        default = null;
        description = "SHA-256 of the BMC's certificate, for Redfish. Without it, `nix run .#power` prints the one that it finds.";
      };
    };

    fleet = mkOption {
      type = types.attrsOf types.anything;
      readOnly = true;
      internal = true;
      description = "Facts for `hatrack-fleet`.";
      default = {
        inherit (host)
          address
          class
          macAddresses
          name
          ;
        inherit (config.hatrack.base) sshKeys;
        inherit (config.hatrack.installation)
          disks
          founds
          hardwareId
          system
          ;
        agent = agent.settings.listen;
        isStatic = config.hatrack.staticAddress.enable;
        power = if power.by == null then null else power;
        serves = config.hatrack.k3s.enable && config.hatrack.k3s.role == "server";
      };
    };
  };

  config.assertions = [
    {
      assertion = sharing == [ ];
      message = "hatrack.host.macAddresses of ${host.name} has an address of ${toString sharing}: one machine would be installed as the other. Give each host its own.";
    }
    {
      assertion = hasController -> power.address != null && power.user != null;
      message = "hatrack.host.power.by of ${host.name} is ${toString power.by}: set hatrack.host.power.address and hatrack.host.power.user to those of its BMC.";
    }
    {
      assertion = power.by == "wake-on-lan" -> host.macAddresses != [ ];
      message = "hatrack.host.power.by of ${host.name} is wake-on-lan: set hatrack.host.macAddresses.";
    }
  ];
}
