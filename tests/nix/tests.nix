# The tests that are built one at a time, because the evaluation of each takes gigabytes: `nix build .#tests.NAME`.
{ inputs, pkgs }:
let
  inherit (inputs) self;
  inherit (pkgs) lib;
  inherit (pkgs.stdenv.hostPlatform) system;

  named = prefix: f: lib.mapAttrs' (name: value: lib.nameValuePair "${prefix}-${name}" (f value));
  here = lib.filterAttrs (_: host: host.config.nixpkgs.hostPlatform.system == system);
  examples = here self.nixosConfigurations;

  # The values of `systems` are not evaluated for their names.
  systems = named "system" (
    host:
    lib.throwIf (
      host.config.warnings != [ ]
    ) (lib.concatLines host.config.warnings) host.config.system.build.toplevel
  ) (import ./systems.nix self).${system};

  images = named "image" (host: host.config.system.build.sdImage) (
    lib.filterAttrs (_: host: host.config.hatrack.host.install == "sd-image") examples
  );

  # disko's test of each host. It hangs on aarch64.
  disks =
    named "disks" (host: host.config.system.build.installTest) examples
    // import ./disks.nix { inherit inputs pkgs; };

  # They need KVM, which hosted aarch64 runners do not have.
  machines = named "machines" (file: pkgs.testers.runNixOSTest (import file { inherit self; })) {
    join = ./machines/join.nix;
    phones = ./machines/phones.nix;
    registers = ./machines/registers.nix;
    restore = ./machines/restore.nix;
  };

  # Each is a list of mistakes.
  evaluations =
    named "evaluation"
      (
        mistakes:
        lib.throwIf (mistakes != [ ]) "the flake has mistakes:\n${lib.concatLines mistakes}" pkgs.emptyFile
      )
      {
        addresses = import ./addresses.nix self;
        described = import ./described.nix self;
        features = import ./features.nix self;
        lazy-config = import ./lazy-config.nix self;
        refusals = (import ./refusals.nix self).wrong;
        remedies = import ./remedies.nix self;
        secrets = import ./secrets.nix self;
        sources = import ./sources.nix self;
        template = import ./template.nix self;
      };

  # Compares the texts of the hosts with ./texts, without building the packages that they name, and the options with their page.
  texts =
    pkgs.runCommand "hatrack-texts"
      {
        nativeBuildInputs = [ pkgs.jq ];
        texts = builtins.unsafeDiscardStringContext (builtins.toJSON (import ./texts.nix self));
        options = import ./options.nix self;
        passAsFile = [
          "options"
          "texts"
        ];
      }
      ''
        bash ${./write-texts} "$textsPath" texts
        diff --recursive --unified ${./texts} texts
        diff --unified ${../../docs/reference/options.md} "$optionsPath"
        touch $out
      '';
in
systems
// images
// lib.optionalAttrs (system == "x86_64-linux") (
  disks
  // machines
  // evaluations
  // {
    inherit texts;
    inherit (self.packages.${system}) installer;
  }
)
