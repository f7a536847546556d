# The `checks` of the flake: programs, lints and the hosts of the example. `nix flake check` evaluates them in one process, so each
# further system belongs in tests.nix.
{
  inputs,
  pkgs,
  formatting,
}:
let
  inherit (pkgs) lib;
  inherit (pkgs.stdenv.hostPlatform) system;

  # Without the Raspberry Pi, whose kernel takes hours to compile.
  hosts = lib.concatMapAttrs (
    name: host:
    lib.optionalAttrs (
      host.config.nixpkgs.hostPlatform.system == system && host.config.hatrack.host.install != "sd-image"
    ) { "host-${name}" = host.config.system.build.toplevel; }
  ) inputs.self.nixosConfigurations;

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

  # Only crates whose tests need no control plane. The one that starts Debian's adb server runs in `make test`.
  tests = pkgs.hatrack-agent.overrideAttrs (previous: {
    pname = "hatrack-tests";
    nativeBuildInputs = previous.nativeBuildInputs ++ [
      pkgs.openssh
      pkgs.openssl
    ];
    buildPhase = ''
      runHook preBuild
      cargo test --offline ${
        lib.concatMapStringsSep " " (crate: "--package hatrack-${crate}") [
          "api"
          "discover"
          "hats"
          "ops"
          "service"
          "society"
        ]
      } -- --skip real_adb_server
      runHook postBuild
    '';
    doCheck = false;
    installPhase = "touch $out";
    dontFixup = true;
  });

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
hosts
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
    hatrack-backup
    hatrack-dra
    hatrack-fleet
    hatrack-init
    hatrack-install
    hatrack-keeper
    hatrack-lend
    hatrack-mesh
    hatrack-new
    hatrack-notify
    hatrack-operator
    hatrack-restore
    hatrack-sandbox
    ;
  nodes = inputs.self.packages.${system}.nodes;
  cluster-shell = inputs.self.devShells.${system}.cluster;
  shell = inputs.self.devShells.${system}.default;
}
