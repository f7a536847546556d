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
  virtualNames = lib.concatMap lib.attrNames (lib.attrValues made);
  isVirtual = interface: lib.elem interface virtualNames;

  # The ports of a bond or bridge, and theirs. A VLAN has none: it does not get the untagged frames of its parent.
  masters = made.bond // made.bridge;
  portsOf = name: lib.concatMap (port: [ port ] ++ portsOf port) (masters.${name}.interfaces or [ ]);
  outermost =
    name:
    let
      master = lib.findFirst (it: lib.elem name masters.${it}.interfaces) null (lib.attrNames masters);
    in
    if master == null then name else outermost master;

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

  # NixOS and hatrack write these units of networkd from the options above. That of Tailscale only leaves its interface alone.
  isGenerated = unit: builtins.match "(40|99)-.*|10-static-address|50-tailscale" unit != null;
  usesDhcp = lib.mapAttrs (
    _: it: if it.useDHCP != null then it.useDHCP else networking.useDHCP && it.ipv4.addresses == [ ]
  ) networking.interfaces;
  # A port counts as its bond or bridge. networkd's default of DHCP is only for hardware.
  dhcpByInterface = lib.genAttrs (
    lib.attrNames usesDhcp ++ virtualNames ++ lib.concatMap portsOf virtualNames
  ) (name: usesDhcp.${outermost name} or (networking.useDHCP && !networking.useNetworkd));
in
{
  # Whether the other facts are the whole truth.
  known =
    !networking.networkmanager.enable
    && !(networking.wireless.iwd.settings.General.EnableNetworkConfiguration or false)
    && lib.all isGenerated (
      lib.optionals config.systemd.network.enable (lib.attrNames config.systemd.network.networks)
    );
  static = lib.filter isComplete (declared ++ ofNixos);
  virtual = lib.concatMapAttrs (
    kind:
    lib.mapAttrs (
      name: _: {
        inherit kind;
        ports = portsOf name;
      }
    )
  ) made;
  declaredPort =
    if staticAddress.interface == null || isVirtual staticAddress.interface then
      null
    else
      staticAddress.interface;
  dhcp = networking.useDHCP;
  inherit dhcpByInterface;
  kinds =
    lib.attrNames (lib.filterAttrs (_: interfaces: interfaces != { }) made)
    ++ lib.optional (networking.wireless.enable || networking.wireless.iwd.enable) "wlan";
}
