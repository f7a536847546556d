# What a host is told beside its own configuration, so that it can be built and started with stand-ins. Each line is something that
# this harness does not test.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  # For units of a server that call kubectl many times. Emulated, each call takes seconds.
  patient = lib.mkIf (config.hatrack.operator.enable or false) {
    serviceConfig.TimeoutStartSec = lib.mkForce 900;
  };
in
{
  imports = [
    ./initrd.nix
    ./stubs.nix
  ];

  # The machine keeps no copy of nixpkgs.
  nixpkgs.flake.source = lib.mkForce null;

  boot = {
    # Those of ZFS lie among the kernel's own, and NVIDIA's are missing.
    extraModulePackages = lib.mkForce [ ];
    kernelParams = [
      "console=ttyS0"
      "mitigations=off"
      # Emulated, the kernel's tests of its own ciphers take from ten seconds to minutes, and udev waits for them.
      "cryptomgr.notests"
      # The emulator translates a library again for each address that it is loaded at.
      "norandmaps"
      # Each timer that fires is expensive there, and programs of Go set many.
      "highres=off"
      # Hardening and accounting that no case looks at.
      "init_on_alloc=0"
      "hardened_usercopy=off"
      "rodata=off"
      "cgroup.memory=nokmem"
      "audit=0"
      "apparmor=0"
      # A start that is slow because the machine below is busy is no failure.
      "systemd.default_device_timeout_sec=900"
      "systemd.default_timeout_start_sec=900"
      "systemd.show_status=error"
      "systemd.journald.forward_to_console=1"
      "systemd.journald.max_level_console=notice"
    ];
  };

  hardware.firmware = lib.mkForce [ ];

  # NixOS patches the libraries of its packages to find these by the store.
  services.nscd.enable = false;
  system.nssModules = lib.mkForce [ ];
  i18n.defaultLocale = "C.UTF-8";

  # Debian's programs stand at /usr/bin, and its loader where it always is.
  system.activationScripts.usrbinenv = lib.mkForce "";
  # A container has no modules to load.
  system.activationScripts.modprobe = lib.mkForce (
    lib.stringAfter [ "specialfs" ] ''
      [ ! -w /proc/sys/kernel/modprobe ] || echo ${pkgs.kmod}/bin/modprobe >/proc/sys/kernel/modprobe
    ''
  );
  environment.stub-ld.enable = false;
  environment.ldso = "/usr/lib/x86_64-linux-gnu/ld-linux-x86-64.so.2";
  environment.defaultPackages = lib.mkForce [ ];
  environment.etc."ssl/openssl.cnf".source = "${pkgs.openssl}/etc/ssl/openssl.cnf";

  documentation.enable = false;
  documentation.man.enable = false;
  programs.bash.completion.enable = false;
  programs.command-not-found.enable = false;
  programs.less.lessopen = null;
  system.disableInstallerTools = true;
  systemd = {
    coredump.enable = false;
    oomd.enable = false;
    shutdownRamfs.enable = false;
    # Debian's systemd lacks them, or has them under another name alone.
    suppressedSystemUnits = [
      "dbus-org.freedesktop.import1.service"
      "dbus-org.freedesktop.machine1.service"
      "dbus-org.freedesktop.portable1.service"
      "dbus-org.freedesktop.timesync1.service"
      "machines.target"
      "systemd-ask-password.socket"
      "systemd-ask-password@.service"
      "systemd-bless-boot.service"
      "systemd-boot-random-seed.service"
      "systemd-bootctl.socket"
      "systemd-bootctl@.service"
      "systemd-factory-reset-reboot.service"
      "systemd-factory-reset-request.service"
      "systemd-factory-reset.socket"
      "systemd-factory-reset@.service"
      "systemd-importd.service"
      "systemd-importd.socket"
      "systemd-journalctl.socket"
      "systemd-journalctl@.service"
      "systemd-machined.service"
      "systemd-machined.socket"
      "systemd-mute-console.socket"
      "systemd-mute-console@.service"
      "systemd-nspawn@.service"
      "systemd-portabled.service"
      "systemd-repart.socket"
      "systemd-repart@.service"
      "systemd-tpm2-clear.service"
      "systemd-udevd-varlink.socket"
      "systemd-update-utmp.service"
      "systemd-vconsole-setup.service"
    ];
    # Debian's polkit has a setuid helper in its place.
    sockets.polkit-agent-helper.enable = false;
    # Debian's dhcpcd drops its privileges by itself.
    services.dhcpcd.serviceConfig = {
      AmbientCapabilities = [ "CAP_SETGID CAP_SETUID CAP_SYS_CHROOT" ];
      CapabilityBoundingSet = [ "CAP_SETGID CAP_SETUID CAP_SYS_CHROOT" ];
      SystemCallFilter = lib.mkForce [ ];
    };
    services.hatrack-first-hats = patient;
    services.hatrack-operator-access = patient;
    # sshd of Debian needs it.
    tmpfiles.rules = [ "d /run/sshd 0755 root root" ];
  };
  # It fails with the stand-ins, and its timer would start it in any case that runs on the hour.
  services.logrotate.enable = false;
  fonts.fontconfig.enable = false;
  security.pam.services.login.lastlog.enable = lib.mkForce false;
  console.enable = false;
  xdg = {
    autostart.enable = false;
    icons.enable = false;
    menus.enable = false;
    mime.enable = false;
    sounds.enable = false;
  };
  nix.checkConfig = false;

  # NixOS' udev finds those of systemd by itself.
  services.udev.packages = [ config.systemd.package ];

  # Users that Debian's units name.
  users.users.polkitd = {
    isSystemUser = true;
    group = "polkitd";
  };
  users.groups.polkitd = { };
  users.groups.nix-users = { };
}
