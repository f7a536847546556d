# The commands that the remedies of the manual run on a machine.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  inherit (config.hatrack) agent;
in
{
  _class = "nixos";

  # Without the overlay, a host has only the packages that its options name.
  environment.systemPackages =
    lib.optional (pkgs ? hatrack) pkgs.hatrack ++ lib.optional agent.enable agent.package;
}
