# The standard environment that builds a host without a binary cache. Debian's tools replace the bootstrap of nixpkgs. Scripts, units and
# setup hooks from nixpkgs itself are built unchanged. A package whose sources are downloaded is replaced by links to the files of Debian
# packages (stand-ins.nix).
#
# `programs` is a folder with compiled programs, which have the names of their packages.
{
  nixpkgs,
  pkgs,
  programs,
}:
let
  inherit (pkgs) lib config;
  standIns = import ./stand-ins.nix;
  compiled = builtins.readDir programs;

  platform = pkgs.stdenv.buildPlatform;

  # Debian's compiler, with the attributes that nixpkgs reads.
  cc =
    derivation {
      name = "gcc";
      inherit (platform) system;
      builder = "/usr/bin/bash";
      args = [
        "-c"
        ''
          /usr/bin/mkdir -p $out/bin $out/nix-support
          /usr/bin/ln -s /usr/bin/gcc $out/bin/cc
          echo 'export CC=gcc' >$out/nix-support/setup-hook
        ''
      ];
    }
    // {
      isGNU = true;
      isClang = false;
      inherit libc;
      targetPrefix = "";
      dynamicLinker = "/lib64/ld-linux-x86-64.so.2";
      inherit cc;
      bintools = cc;
    };

  libc = environment.standIn "glibc" // {
    getent = libc;
  };

  isFetched = source: lib.isAttrs source && source ? outputHash;
  isReplaced =
    package:
    package ? pname && (compiled ? ${nameOf package} || standIns ? ${nameOf package})
    || isFetched (package.src or null)
    || lib.any isFetched (package.srcs or [ ])
    || package ? cargoDeps;

  # Returns File-Slurp for "perl5.40.0-File-Slurp".
  nameOf =
    package:
    let
      name = package.pname or (lib.getName package.name);
      inner = builtins.match "(perl|python)[0-9.]+-(.+)" name;
    in
    if inner == null then name else lib.last inner;

  standIn =
    package:
    let
      name = nameOf package;
    in
    lib.filterAttrs (
      attribute: _:
      lib.elem attribute [
        "meta"
        "name"
        "outputs"
        "passthru"
        "pname"
        "version"
      ]
    ) package
    // {
      realBuilder = "/usr/bin/python3";
      args = [ ./stand-in ];
    }
    // (
      if compiled ? ${name} then
        {
          program = "${programs}/${name}";
          # Further names of a program that acts by the name under which it is called.
          aliases = package.binaries or [ ];
        }
      else
        { debian = standIns.${name} or [ "no-line-for=${name}" ]; }
    );

  # Same as in nixpkgs, but overrideAttrs changes the original attributes of a package, not those of its stand-in.
  mkDerivation =
    stdenv:
    let
      inherit (import "${nixpkgs}/pkgs/stdenv/generic/make-derivation.nix" lib config stdenv)
        mkDerivation
        ;
      make =
        describe:
        let
          package = describe (package // { inherit finalPackage overrideAttrs; });
          finalPackage =
            # Other packages read the attributes of the original package.
            package
            // mkDerivation (if isReplaced package then standIn package else package)
            // {
              inherit overrideAttrs;
            };
          overrideAttrs =
            change:
            make (
              final:
              let
                previous = describe final;
                changed = change previous;
              in
              previous
              // (
                if !lib.isFunction change then
                  change
                else if lib.isFunction changed then
                  change final previous
                else
                  changed
              )
            );
        in
        finalPackage;
    in
    package: make (if lib.isFunction package then package else _: package);

  environment = import "${nixpkgs}/pkgs/stdenv/generic" { defaultConfig = config; } {
    inherit cc;
    buildPlatform = platform;
    hostPlatform = platform;
    targetPlatform = platform;
    shell = "/usr/bin/bash";
    # Not /bin, which has only a shell on the machine.
    initialPath = [ "/usr" ];
    fetchurlBoot = pkgs.stdenv.fetchurlBoot;
    mkDerivationFromStdenv = mkDerivation;
    # Creates a stand-in that does not replace a package of nixpkgs.
    extraAttrs.standIn =
      pname:
      environment.mkDerivation (standIn {
        inherit pname;
        version = "0";
        outputs = [
          "out"
          "bin"
        ];
      });
  };
in
environment
