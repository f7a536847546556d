# The folder from which `nix run .#netboot` starts machines, made of a system with modules/installer.nix.
{ config, pkgs, ... }:
let
  inherit (config.system) build;
in
pkgs.linkFarm "hatrack-installer" {
  "ipxe.efi" = "${pkgs.ipxe}/ipxe.efi";
  kernel = "${build.kernel}/${config.system.boot.loader.kernelFile}";
  initrd = "${build.netbootRamdisk}/initrd";
  cmdline = pkgs.writeText "cmdline" "init=${build.toplevel}/init ${toString config.boot.kernelParams}";
}
