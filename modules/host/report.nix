# Checks that the hardware report has the architecture of the host.
{ config, lib, ... }:
let
  report = config.hardware.facter.reportPath;
  reported = (lib.importJSON report).system or null;
  inherit (config.nixpkgs.hostPlatform) system;
in
{
  _class = "nixos";

  config.assertions = lib.optional (report != null) {
    assertion = reported == null || reported == system;
    message = "hardware.facter.reportPath of ${config.networking.hostName} is the report of a machine with the system ${toString reported}, but the host has ${system}: make a new report on this machine (`nix run .#install -- ${config.networking.hostName} root@ADDRESS --report`), or correct system in flake.nix.";
  };
}
