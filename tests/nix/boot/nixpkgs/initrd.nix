# Additions to the systemd initrd of NixOS, which its stand-ins need: Debian's /usr, first in the initrd and then in the root.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  early = pkgs.runCommand "mount-usr.cpio" { } ''
    mkdir -p early/stand-in
    cd early/stand-in
    cp /usr/bin/busybox .
    install -m 755 ${./mount-usr} mount-usr
    version=$(basename /usr/lib/modules/*)
    /usr/sbin/modprobe --set-version "$version" --show-depends --all virtio_pci virtio_blk crc32c_generic ext4 |
      awk '$1 == "insmod" && !seen[$2]++ { print $2 }' | while read -r file; do
      xz --decompress --stdout "$file" >"$(basename "$file" .xz)"
      basename "$file" .xz >>order
    done
    cd ..
    find . | busybox cpio -o -H newc >$out
  '';
in
{
  # A configuration can name another first process after it.
  boot.kernelParams = lib.mkBefore [ "rdinit=/stand-in/mount-usr" ];
  boot.initrd = {
    prepend = [ "${early}" ];
    # NixOS' udev finds those of systemd by itself.
    services.udev.packages = [ config.systemd.package ];
    systemd = {
      # NixOS links them to /bin, whose stand-ins lead back here.
      contents."/usr/bin".enable = false;
      contents."/usr/sbin".enable = false;
      # Debian's systemd lacks them.
      suppressedUnits = [
        "breakpoint-pre-basic.service"
        "breakpoint-pre-mount.service"
        "breakpoint-pre-switch-root.service"
        "breakpoint-pre-udev.service"
        "factory-reset-now.target"
        "systemd-factory-reset-complete.service"
      ];
      suppressedStorePaths = map (file: "${config.systemd.package}/lib/systemd/${file}") [
        "system-generators/systemd-factory-reset-generator"
        "systemd-factory-reset"
      ];

      storePaths = [ "${./link-usr}" ];
      services.debian-usr = {
        requiredBy = [ "initrd-fs.target" ];
        before = [ "initrd-fs.target" ];
        unitConfig = {
          DefaultDependencies = false;
          RequiresMountsFor = "/sysroot";
        };
        serviceConfig = {
          Type = "oneshot";
          RemainAfterExit = true;
        };
        script = ''
          /usr/bin/sh ${./link-usr} /sysroot
          mount --bind /usr /sysroot/usr
        '';
      };
    };
  };
}
