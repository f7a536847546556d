# The `checks` of the flake. They build everything that the flake exports, and every host.
{
  inputs,
  pkgs,
  formatting,
}:
let
  inherit (pkgs) lib;
  inherit (pkgs.stdenv.hostPlatform) system;

  here = lib.filterAttrs (
    _: host: host.pkgs.stdenv.hostPlatform.system == system
  ) inputs.self.nixosConfigurations;
  hosts = lib.mapAttrs' (
    name: host: lib.nameValuePair "host-${name}" host.config.system.build.toplevel
  ) here;
  images = lib.mapAttrs' (
    name: host: lib.nameValuePair "image-${name}" host.config.system.build.sdImage
  ) (lib.filterAttrs (_: host: host.config.hatrack.host.install == "sd-image") here);

  # disko's test of each host. It hangs on aarch64.
  disks = lib.optionalAttrs (system == "x86_64-linux") (
    lib.mapAttrs' (name: host: lib.nameValuePair "disks-${name}" host.config.system.build.installTest) (
      lib.filterAttrs (_: host: host.config.disko.devices.disk != { }) here
    )
    // import ./disks.nix { inherit inputs pkgs; }
  );

  # Only with KVM, which hosted aarch64 runners do not have: without it, virtual machines are too slow.
  machines = lib.optionalAttrs (system == "x86_64-linux") (
    lib.mapAttrs'
      (file: _: {
        name = "machines-${lib.removeSuffix ".nix" file}";
        value = pkgs.testers.runNixOSTest (import (./machines + "/${file}") { inherit (inputs) self; });
      })
      (
        lib.filterAttrs (file: _: lib.hasSuffix ".nix" file && file != "node.nix") (
          builtins.readDir ./machines
        )
      )
  );

  clippy = pkgs.hatrack-agent.overrideAttrs (previous: {
    pname = "hatrack-clippy";
    nativeBuildInputs = previous.nativeBuildInputs ++ [ pkgs.clippy ];
    buildPhase = ''
      runHook preBuild
      cargo clippy --offline --workspace --all-targets -- --deny warnings
      runHook postBuild
    '';
    doCheck = false;
    installPhase = "touch $out";
    dontFixup = true;
  });

  # Only crates whose tests start no server.
  tests = pkgs.hatrack-agent.overrideAttrs (_: {
    pname = "hatrack-tests";
    buildPhase = ''
      runHook preBuild
      cargo test --offline ${
        lib.concatMapStringsSep " " (crate: "--package hatrack-${crate}") [
          "api"
          "discover"
          "hats"
          "service"
        ]
      }
      runHook postBuild
    '';
    doCheck = false;
    installPhase = "touch $out";
    dontFixup = true;
  });

  # Mistakes that the evaluation finds.
  faults = lib.concatLists [
    (import ./refusals.nix inputs.self).wrong
    (import ./sources.nix inputs.self)
    (import ./options.nix inputs.self)
    (import ./described.nix inputs.self)
    (import ./template.nix inputs.self)
  ];
  evaluated = lib.optionalAttrs (system == "x86_64-linux") {
    evaluated =
      if faults == [ ] then
        pkgs.runCommand "hatrack-evaluated" { } "touch $out"
      else
        throw "the flake has mistakes:\n${lib.concatLines faults}";
  };

  # Compares the texts of the hosts with ./texts, without building the packages that they name.
  texts = lib.optionalAttrs (system == "x86_64-linux") {
    texts =
      pkgs.runCommand "hatrack-texts"
        {
          nativeBuildInputs = [ pkgs.jq ];
          texts = builtins.unsafeDiscardStringContext (builtins.toJSON (import ./texts.nix inputs.self));
          passAsFile = [ "texts" ];
        }
        ''
          bash ${./write-texts} "$textsPath" texts
          diff --recursive --unified ${./texts} texts
          touch $out
        '';
  };

  # Known vulnerabilities of the crates in Cargo.lock. `nix flake update advisory-db` updates the list.
  advisories = pkgs.runCommand "hatrack-advisories" { nativeBuildInputs = [ pkgs.cargo-audit ]; } ''
    cargo-audit audit --no-fetch --stale --deny warnings --db ${inputs.advisory-db} --file ${../../Cargo.lock}
    touch $out
  '';

  dependencies = pkgs.hatrack-agent.overrideAttrs (previous: {
    pname = "hatrack-dependencies";
    nativeBuildInputs = previous.nativeBuildInputs ++ [ pkgs.cargo-deny ];
    buildPhase = "bash tests/dependencies";
    doCheck = false;
    installPhase = "touch $out";
    dontFixup = true;
  });
in
(
  hosts
  // images
  // disks
  // machines
  // evaluated
  // texts
  // lib.optionalAttrs (system == "x86_64-linux") {
    inherit (inputs.self.packages.${system}) installer;
  }
  // {
    inherit
      advisories
      clippy
      dependencies
      formatting
      tests
      ;
    inherit (pkgs)
      hatrack
      hatrack-agent
      hatrack-fleet
      hatrack-init
      hatrack-install
      hatrack-keeper
      hatrack-operator
      ;
    nodes = inputs.self.packages.${system}.nodes;
    cluster-shell = inputs.self.devShells.${system}.cluster;
    shell = inputs.self.devShells.${system}.default;
  }
)
