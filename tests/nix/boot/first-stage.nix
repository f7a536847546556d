# The initrd of the harness: Debian's busybox and modules, and the script first-stage.
{
  pkgs,
  fileSystems,
  hostId,
}:
let
  inherit (pkgs) lib;
  lines = map (mount: "${mount.device} ${mount.mountPoint} ${mount.fsType}") fileSystems;
in
pkgs.runCommand "initrd" { } ''
  mkdir -p early/{bin,dev,etc,modules,proc,root,sys,usr} $out
  ln -s usr/lib usr/lib64 early/
  cp /usr/bin/busybox early/bin/
  install -m 755 ${./first-stage} early/init
  printf '%s\n' ${lib.escapeShellArgs lines} >early/file-systems
  ${lib.optionalString (hostId != null) "cp ${hostId} early/etc/hostid"}
  version=$(basename /usr/lib/modules/*)
  for module in virtio_pci virtio_blk virtio_net crc32c_generic ext4 efivarfs; do
    /usr/sbin/modprobe --set-version "$version" --show-depends $module
  done | sed -n 's/^insmod \([^ ]*\).*/\1/p' | awk '!seen[$0]++' | while read -r file; do
    xz --decompress --stdout "$file" >"early/modules/$(basename "$file" .xz)"
    basename "$file" .xz >>early/modules/order
  done
  cd early
  find . | busybox cpio -o -H newc | gzip -1 >$out/initrd
''
