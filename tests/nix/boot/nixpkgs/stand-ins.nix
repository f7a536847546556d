# The Debian packages that replace a package of nixpkgs, by its name without the prefix "perl5…-" or "python3…-".
#
# Every package whose sources are downloaded needs an entry. A missing entry is an error that names the package.
{
  acl = [ "acl" ];
  age = [ "age" ];
  android-tools = [ "adb" ];
  attr = [ "attr" ];
  audit = [ "auditd" ];
  bash = [
    "bash"
    "bin/sh=/usr/bin/bash"
  ];
  bash-interactive = [
    "bash"
    "bin/sh=/usr/bin/bash"
  ];
  bcache-tools = [ "bcache-tools" ];
  bind = [ "bind9-host" ];
  bootspec = [ ];
  busybox = [ "busybox-static" ];
  bzip2 = [ "bzip2" ];
  Config-IniFiles = [ "libconfig-inifiles-perl" ];
  coreutils = [ "coreutils" ];
  coreutils-full = [ "coreutils" ];
  cpio = [ "cpio" ];
  cryptsetup = [ "cryptsetup-bin" ];
  curl = [ "curl" ];
  dash = [ "dash" ];
  dbus = [
    "dbus"
    "dbus-bin"
    "dbus-daemon"
    "dbus-session-bus-common"
    "dbus-system-bus-common"
    "libexec/dbus-daemon-launch-helper=/usr/lib/dbus-1.0/dbus-daemon-launch-helper"
  ];
  dbus-broker = [ "dbus-broker" ];
  dhcpcd = [ "dhcpcd-base" ];
  diffutils = [ "diffutils" ];
  dosfstools = [ "dosfstools" ];
  e2fsprogs = [ "e2fsprogs" ];
  File-Slurp = [ "libfile-slurp-perl" ];
  findutils = [ "findutils" ];
  fuse = [ "fuse3" ];
  gawk = [ "gawk" ];
  git = [ "git" ];
  git-minimal = [ "git" ];
  glibc = [
    "libc-bin"
    "libc6"
    "etc/rpc=/etc/rpc"
  ];
  glibc-locales = [ "lib/locale=/usr/lib/locale" ];
  glibc-nolibgcc = [ "libc6" ];
  gnugrep = [ "grep" ];
  gnused = [ "sed" ];
  gnutar = [ "tar" ];
  gptfdisk = [ "gdisk" ];
  gzip = [ "gzip" ];
  hostname-debian = [ "hostname" ];
  iana-etc = [
    "etc/protocols=/etc/protocols"
    "etc/services=/etc/services"
  ];
  iproute2 = [ "iproute2" ];
  iptables = [ "iptables" ];
  iputils = [ "iputils-ping" ];
  jq = [ "jq" ];
  JSON = [ "libjson-perl" ];
  kbd = [ "kbd" ];
  kexec-tools = [ "kexec-tools" ];
  keyutils = [ "keyutils" ];
  kmod = [ "kmod" ];
  less = [ "less" ];
  libarchive = [ "libarchive-tools" ];
  libcap = [ "libcap2-bin" ];
  libfido2 = [ "libfido2-1" ];
  libressl = [ "netcat-openbsd" ];
  libxml2 = [ "libxml2-utils" ];
  libxslt = [ "xsltproc" ];
  linux = [
    "bzImage=/usr/lib/modules/*/vmlinuz"
    "lib/modules=/usr/lib/modules"
  ];
  linux-config = [ "=/usr/src/linux-headers-*-amd64/.config" ];
  linux-headers = [ "linux-libc-dev" ];
  linux-pam = [
    "libpam-modules"
    "libpam-modules-bin"
    "libpam-runtime"
    "libpam0g"
  ];
  lndir = [ "xutils-dev" ];
  logrotate = [ "logrotate" ];
  lvm2 = [
    "dmsetup"
    "lvm2"
  ];
  mdadm = [ "mdadm" ];
  mkpasswd = [ "whois" ];
  mtools = [ "mtools" ];
  nano = [ "nano" ];
  ncurses = [
    "ncurses-base"
    "ncurses-bin"
    "ncurses-term"
  ];
  net-tools = [ "net-tools" ];
  nix = [
    "nix-bin"
    "nix-setup-systemd"
  ];
  nixos-rebuild-ng = [ ];
  nss-cacert = [ "etc/ssl/certs/ca-bundle.crt=/etc/ssl/certs/ca-certificates.crt" ];
  nvidia-persistenced = [ ];
  nvidia-x11 = [ ];
  openresolv = [ "openresolv" ];
  openssh = [
    "openssh-client"
    "openssh-server"
    "openssh-sftp-server"
    "libexec/sftp-server=/usr/lib/openssh/sftp-server"
  ];
  openssl = [
    "openssl"
    "etc/ssl/openssl.cnf=/etc/ssl/openssl.cnf"
  ];
  parted = [ "parted" ];
  patch = [ "patch" ];
  perl = [
    "perl"
    "perl-base"
  ];
  polkit = [
    "pkexec"
    "polkitd"
  ];
  procps = [ "procps" ];
  python3 = [ "python3-minimal" ];
  rsync = [ "rsync" ];
  shadow = [
    "login"
    "passwd"
    "uidmap"
    "bin/su=/usr/bin/su"
  ];
  shellcheck = [ "shellcheck" ];
  sshpass = [ "sshpass" ];
  sudo = [ "sudo" ];
  systemd = [
    "libnss-systemd"
    "libpam-systemd"
    "linux-sysctl-defaults"
    "systemd"
    "systemd-boot-efi"
    "systemd-boot-tools"
    "systemd-cryptsetup"
    "systemd-timesyncd"
    "udev"
    "bin/bootctl=${./bootctl}"
    "example/tmpfiles.d/portables.conf=/dev/null"
    "example/tmpfiles.d/systemd-nspawn.conf=/dev/null"
  ];
  systemd-minimal = [ "udev" ];
  time = [ "time" ];
  tpm2-tss = [
    "libtss2-esys-3.0.2-0t64"
    "libtss2-rc0t64"
    "libtss2-tcti-device0t64"
  ];
  tzdata = [ "tzdata" ];
  uhubctl = [ "uhubctl" ];
  usbutils = [ "usbutils" ];
  util-linux = [
    "mount"
    "util-linux"
    "util-linux-extra"
  ];
  util-linux-minimal = [
    "mount"
    "util-linux"
    "util-linux-extra"
  ];
  which = [ "debianutils" ];
  xauth = [ "xauth" ];
  xz = [ "xz-utils" ];
  zfs = [
    "zfs-zed"
    "zfsutils-linux"
    "etc/zfs/zed.d=/usr/lib/zfs-linux/zed.d"
    "etc/zfs/zpool.d=/usr/lib/zfs-linux/zpool.d"
  ];
  zstd = [ "zstd" ];
}
