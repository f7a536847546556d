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

  # Runs commands in the whole workspace, of which a package has only a part.
  inWorkspace =
    name: tools: commands:
    pkgs.rustPlatform.buildRustPackage {
      pname = "hatrack-${name}";
      inherit (pkgs.hatrack) version;
      src = inputs.self;
      inherit cargoDeps;
      nativeBuildInputs = tools;
      buildPhase = commands;
      doCheck = false;
      installPhase = "touch $out";
      dontFixup = true;
    };

  cargoDeps = pkgs.rustPlatform.importCargoLock { lockFile = ../../Cargo.lock; };

  clippy = inWorkspace "clippy" [ pkgs.clippy ] ''
    cargo clippy --offline --workspace --all-targets -- --deny warnings
  '';

  # Only tests that need no control plane. The one that starts Debian's adb server runs in `make test`.
  tests =
    inWorkspace "tests"
      [
        pkgs.gitMinimal
        pkgs.openssh
        pkgs.openssl
        # `script` gives a test its terminal.
        pkgs.util-linux
      ]
      (
        lib.concatMapStrings (selection: ''
          cargo test --offline ${lib.escapeShellArgs selection} -- --skip real_adb_server
        '') (lib.importJSON ../../packages/cargo/selections.json).tests
      );

  # Known vulnerabilities of the crates in Cargo.lock. `nix flake update advisory-db` updates the list.
  advisories = pkgs.runCommand "hatrack-advisories" { nativeBuildInputs = [ pkgs.cargo-audit ]; } ''
    cargo-audit audit --no-fetch --stale --deny warnings --db ${inputs.advisory-db} --file ${../../Cargo.lock}
    touch $out
  '';

  dependencies = inWorkspace "dependencies" [ pkgs.cargo-deny ] "bash tests/dependencies";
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
    hatrack-add
    hatrack-agent
    hatrack-backup
    hatrack-close-streams
    hatrack-dra
    hatrack-entrypoint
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
