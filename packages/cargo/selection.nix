# Returns how to build the programs of one selection. Cargo gives their dependencies the features that any of them asks for, so these are
# compiled once for all of them.
{
  lib,
  runCommand,
  rustPlatform,
  stdenv,
  zstd,
}:
{
  name,
  programs,
  # The selection whose compiled dependencies this one starts with.
  previous,
}:
let
  inherit (lib) fileset;
  membersOf = import ./members.nix { inherit lib; };
  toToml = import ./toml.nix { inherit lib; };
  root = lib.importTOML ../../Cargo.toml;
  members = membersOf programs;

  cargoDeps = rustPlatform.importCargoLock {
    lockFileContents = toToml (import ./lock.nix { inherit lib; } members);
  };

  rootManifest = root // {
    profile = removeAttrs root.profile [ "dev" ];
    workspace = removeAttrs root.workspace [ "lints" ] // {
      members = lib.catAttrs "folder" members;
      dependencies = lib.filterAttrs (
        name: _: lib.any (member: lib.elem name member.dependencies) members
      ) root.workspace.dependencies;
    };
  };

  writeManifest = folder: manifest: ''
    install -D -m 644 ${builtins.toFile "Cargo.toml" (toToml manifest)} $out/${folder}/Cargo.toml
  '';

  # All files of the store have the same time. Cargo tells the stub from the real crate by the name of its file.
  writeStub = member: ''
    ${writeManifest member.folder (member.manifest // { lib.path = "stub.rs"; })}
    touch $out/${member.folder}/stub.rs
  '';

  filesOf = real: fileset.unions ([ ../../.cargo/config.toml ] ++ lib.catAttrs "files" real);

  # A workspace of the selection, in which all other members than these are empty libraries.
  sourceWith =
    real:
    let
      files = fileset.toSource {
        root = ../..;
        fileset = filesOf real;
      };
      isReal = member: lib.elem member.key (lib.catAttrs "key" real);
    in
    runCommand "source" { } ''
      cp -r --no-preserve=mode ${files} $out
      cp ${cargoDeps}/Cargo.lock $out
      ${writeManifest "." rootManifest}
      ${lib.concatMapStrings (
        member: if isReal member then writeManifest member.folder member.manifest else writeStub member
      ) members}
    '';

  # Cargo reuses a crate only at the same path, which Nix builds in only on Linux. It reruns a build script whose crate is newer than its
  # result, and the vendored crates have just been copied.
  startWith =
    archive:
    lib.optionalString stdenv.buildPlatform.isLinux ''
      tar --extract --zstd --file ${archive}
      find "$NIX_BUILD_TOP/$(stripHash "$cargoDeps")" -exec touch --date=@1 {} +
    '';

  common = {
    inherit (root.workspace.package) version;
    inherit cargoDeps;
    nativeBuildInputs = [ zstd ];
    buildType = "packaged";
    cargoBuildFlags = map (program: "--package=${program}") programs;
    # `checks.tests` of the flake runs them.
    doCheck = false;
  };

  dependencies = rustPlatform.buildRustPackage (
    common
    // {
      pname = "hatrack-${name}-dependencies";
      src = sourceWith [ ];
      preConfigure = lib.optionalString (previous != null) (startWith previous.dependencies);
      installPhase = "tar --create --zstd --sort=name --mtime=@1 --file $out target";
      dontFixup = true;
    }
  );
in
{
  inherit dependencies programs;

  # The arguments of buildRustPackage for one of the programs.
  argumentsFor =
    program:
    let
      real = membersOf [ program ];
    in
    common
    // {
      pname = program;
      src = sourceWith real;
      preConfigure = startWith dependencies;
      cargoBuildFlags = common.cargoBuildFlags ++ [ "--bin=${program}" ];
      passthru = {
        inherit dependencies;
        fileset = filesOf real;
      };
    };
}
