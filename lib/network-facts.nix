# How a host configures its interfaces. `nix run .#install` compares this with the way by which it reaches the machine.
{ config, lib }:
let
  inherit (config) networking;
  inherit (config.hatrack) host staticAddress;

  made = {
    bond = networking.bonds;
    bridge = networking.bridges;
    vlan = networking.vlans;
  };
  isVirtual = interface: lib.any (interfaces: interfaces ? ${interface}) (lib.attrValues made);

  declared = lib.optional staticAddress.enable {
    inherit (host) address;
    inherit (staticAddress) gateway interface prefixLength;
  };
  withGateway =
    interface: gateway:
    map (ip: {
      inherit (ip) address prefixLength;
      inherit interface;
      gateway = gateway.address or null;
    });
  ofNixos = lib.concatMap (
    it:
    withGateway it.name networking.defaultGateway it.ipv4.addresses
    ++ withGateway it.name networking.defaultGateway6 it.ipv6.addresses
  ) (lib.attrValues networking.interfaces);
  # A host that lacks one of these fails an assertion, which only its build reports.
  isComplete = it: it.address != null && it.interface != null && it.prefixLength != null;
  withFlag = it: it // { virtual = isVirtual it.interface; };

  # NixOS and hatrack write these units of networkd from the options above.
  isGenerated = unit: builtins.match "(40|99)-.*|10-static-address" unit != null;
  usesDhcp = lib.mapAttrs (
    _: it: if it.useDHCP != null then it.useDHCP else networking.useDHCP && it.ipv4.addresses == [ ]
  ) networking.interfaces;
  # A port counts as its bond or bridge. networkd's default of DHCP is only for hardware.
  portUsesDhcp = lib.concatMapAttrs (
    name: it:
    lib.genAttrs it.interfaces (_: usesDhcp.${name} or (networking.useDHCP && !networking.useNetworkd))
  ) (made.bond // made.bridge);
in
{
  # Whether the other facts are the whole truth.
  known =
    !networking.networkmanager.enable
    && lib.all isGenerated (
      lib.optionals config.systemd.network.enable (lib.attrNames config.systemd.network.networks)
    );
  static = map withFlag (lib.filter isComplete (declared ++ ofNixos));
  declaredPort =
    if staticAddress.interface == null || isVirtual staticAddress.interface then
      null
    else
      staticAddress.interface;
  dhcp = networking.useDHCP;
  dhcpByInterface = usesDhcp // portUsesDhcp;
  kinds =
    lib.attrNames (lib.filterAttrs (_: interfaces: interfaces != { }) made)
    ++ lib.optional (networking.wireless.enable || networking.wireless.iwd.enable) "wlan";
}
