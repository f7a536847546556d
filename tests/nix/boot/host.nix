# What a host is told beside its own configuration, so that it can be built and started with stand-ins. Each line is something that
# this harness does not test.
{ nixpkgs, programs }:
{
  config,
  lib,
  pkgs,
  utils,
  ...
}:
{
  imports = [ ./stubs.nix ];

  # The machine keeps no copy of nixpkgs.
  nixpkgs.flake.source = lib.mkForce null;
  nixpkgs.config.replaceStdenv = import ./stdenv.nix { inherit nixpkgs programs; };
  nixpkgs.overlays = [
    (final: _: {
      # Another set of packages, for C programs that need no loader.
      pkgsStatic = final;
      # Of the sources of the C library one file is read: names of variables that its loader ignores in programs with more rights.
      srcOnly =
        _:
        final.stdenv.mkDerivation {
          name = "glibc-source";
          dontUnpack = true;
          buildPhase = ''
            mkdir -p sysdeps/generic
            echo '#define UNSECURE_ENVVARS "LD_LIBRARY_PATH\0" "LD_PRELOAD\0"' >sysdeps/generic/unsecvars.h
          '';
        };
      shellcheck-minimal = final.stdenv.standIn "ShellCheck" // {
        compiler = final.emptyFile;
        meta.mainProgram = "shellcheck";
      };
      remarshal = final.symlinkJoin {
        name = "remarshal";
        paths =
          lib.mapAttrsToList
            (
              name: write:
              final.writeTextFile {
                inherit name;
                destination = "/bin/${name}";
                executable = true;
                text = ''
                  #!/usr/bin/python3
                  import json, sys, tomli_w, yaml
                  data = json.load(open(sys.argv[1]))
                  with open(sys.argv[2], "wb") as output:
                      ${write}
                '';
              }
            )
            {
              json2toml = "tomli_w.dump(data, output)";
              json2yaml = "yaml.safe_dump(data, output, encoding='utf-8')";
            };
      };
      # With the control plane of the tests in place of its own.
      k3s = final.writeShellScriptBin "k3s" ''
        export PATH=${
          lib.makeBinPath [
            (final.stdenv.standIn "control-plane")
            final.kubectl
          ]
        }:/usr/bin:/usr/sbin
        OBJECTS=${./k3s.yaml}
        ${builtins.readFile ./k3s}'';
      mypy = final.writeShellScriptBin "mypy" "";
      nvidia-container-toolkit = final.emptyDirectory;
      kmod-blacklist-ubuntu = final.writeTextDir "modprobe.conf" "";
      kmod-debian-aliases = final.emptyFile;
    })
  ];

  boot = {
    loader.grub.enable = false;
    # Those of ZFS lie among the kernel's own, and NVIDIA's are missing.
    extraModulePackages = lib.mkForce [ ];
    kernelParams = [
      "console=ttyS0"
      "mitigations=off"
      # Emulated, the kernel's tests of its own ciphers take from ten seconds to minutes, and udev waits for them.
      "cryptomgr.notests"
      # A start that is slow because the machine below is busy is no failure.
      "systemd.default_device_timeout_sec=900"
      "systemd.default_timeout_start_sec=900"
      "systemd.show_status=error"
      "systemd.journald.forward_to_console=1"
    ];
  };
  system.build.initialRamdisk = lib.mkForce (
    import ./first-stage.nix {
      inherit pkgs;
      fileSystems = lib.filter utils.fsNeededForBoot config.system.build.fileSystems;
      hostId = config.environment.etc.hostid.source or null;
    }
  );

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
      "systemd-boot-random-seed.service"
      "systemd-bootctl.socket"
      "systemd-bootctl@.service"
      "systemd-importd.service"
      "systemd-machined.service"
      "systemd-nspawn@.service"
      "systemd-portabled.service"
      "systemd-update-utmp.service"
      "systemd-vconsole-setup.service"
    ];
    # sshd of Debian needs it.
    tmpfiles.rules = [ "d /run/sshd 0755 root root" ];
  };
  fonts.fontconfig.enable = false;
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
