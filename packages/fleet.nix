# `nix run .#check`, `.#update`, `.#netboot` and `.#power`, each with the programs that it calls.
{ pkgs, installer }:
let
  inherit (pkgs) lib;

  # The user's own ssh comes first, because it supports the user's agents and hardware keys.
  command =
    name: programs: setup:
    pkgs.writeShellScriptBin "hatrack-${name}" ''
      export PATH=${lib.makeBinPath ([ pkgs.nix ] ++ programs)}:$PATH:${pkgs.openssh}/bin
      ${import ./own-access.nix}
      ${setup}
      exec ${lib.getExe pkgs.hatrack-fleet} ${name} "$@"
    '';
  power = [
    pkgs.ipmitool
    pkgs.sops
  ];
  netboot = [
    pkgs.dnsmasq
    pkgs.hatrack-install
  ];
in
{
  hatrack-check = command "check" [ ] "";
  hatrack-netboot = command "netboot" (netboot ++ power) ''
    export HATRACK_INSTALLER=${installer} HATRACK_NIXOS_RELEASE=${lib.trivial.release}
  '';
  hatrack-power = command "power" power "";
  hatrack-update = command "update" [ pkgs.kubectl ] "";
}
