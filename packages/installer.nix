# The folder from which `nix run .#netboot` starts machines, made of a system with modules/fleet/installer.nix.
{ config, pkgs, ... }:
let
  inherit (config.system) build;

  # snponly.efi drives only the port that has loaded it, with the firmware's driver. ipxe.efi and snp.efi take the first port that gets
  # an address, which may be another one.
  ipxe = pkgs.ipxe.override { additionalTargets."bin-x86_64-efi/snponly.efi" = null; };
in
pkgs.linkFarm "hatrack-installer" {
  # Routers may have this name as their boot file.
  "ipxe.efi" = "${ipxe}/snponly.efi";
  kernel = "${build.kernel}/${config.system.boot.loader.kernelFile}";
  initrd = "${build.netbootRamdisk}/initrd";
  cmdline = pkgs.writeText "cmdline" "init=${build.toplevel}/init ${toString config.boot.kernelParams}";
}
