# The Debian packages that replace a package of nixpkgs, by its name without the prefix "perl5…-" or "python3…-".
#
# Every package whose sources are downloaded needs an entry. A missing entry is an error that names the package.
{
  acl = [ "acl" ];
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
  dbus = [
    "dbus"
    "dbus-bin"
    "dbus-daemon"
    "dbus-session-bus-common"
    "dbus-system-bus-common"
    "libexec/dbus-daemon-launch-helper=/usr/lib/dbus-1.0/dbus-daemon-launch-helper"
  ];
  dhcpcd = [ "dhcpcd-base" ];
  diffutils = [ "diffutils" ];
  dosfstools = [ "dosfstools" ];
  e2fsprogs = [ "e2fsprogs" ];
  File-Slurp = [ "libfile-slurp-perl" ];
  findutils = [ "findutils" ];
  fuse = [ "fuse3" ];
  gawk = [ "gawk" ];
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
  libressl = [ "netcat-openbsd" ];
  libxml2 = [ "libxml2-utils" ];
  libxslt = [ "xsltproc" ];
  linux = [
    "bzImage=/usr/lib/modules/*/vmlinuz"
    "lib/modules=/usr/lib/modules"
  ];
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
  ShellCheck = [ "shellcheck" ];
  sudo = [ "sudo" ];
  systemd = [
    "libnss-systemd"
    "libpam-systemd"
    "systemd"
    "systemd-boot-efi"
    "systemd-boot-tools"
    "systemd-cryptsetup"
    "systemd-timesyncd"
    "udev"
    "example/tmpfiles.d/portables.conf=/dev/null"
    "example/tmpfiles.d/systemd-nspawn.conf=/dev/null"
  ];
  systemd-minimal = [ "udev" ];
  time = [ "time" ];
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
