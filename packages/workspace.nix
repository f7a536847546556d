# One program of the Cargo workspace. The vendored libusb needs only the C compiler of the standard environment.
{
  autoAddDriverRunpath,
  gitMinimal,
  installShellFiles,
  lib,
  rustPlatform,
  stdenv,
  util-linux,

  # The package in the workspace. Its binary has the same name.
  crate,
  description,
  # Whether the program also compiles for macOS.
  forMac ? false,
  # Whether the program prints its own manual pages and completions.
  selfDescribing ? false,
}:
let
  inherit (lib) fileset;
  inherit (stdenv.hostPlatform) isLinux;

  # Files that no crate reads. They are left out, so that a change to a host does not rebuild the agent.
  unrelated = fileset.unions (
    map fileset.maybeMissing [
      ../CONTRIBUTING.md
      ../Makefile
      ../README.md
      ../disko
      ../flake.lock
      ../flake.nix
      ../hosts
      ../lib
      ../mesh
      ../modules
      ../packages
      ../template
      ../treefmt.nix
      ../.github
    ]
    ++ [
      # Tests compare the code with these pages.
      (fileset.difference ../docs (
        fileset.unions [
          ../docs/personas.md
          ../docs/pictures.md
          # Without the pages that follow from the modules and the scripts.
          (fileset.difference ../docs/reference (
            fileset.union ../docs/reference/apps.md ../docs/reference/options.md
          ))
          ../docs/top.svg
          ../docs/transitions.md
        ]
      ))
      (fileset.difference ../tests/nix (
        fileset.union ../tests/nix/Cargo.toml (fileset.fileFilter (file: file.hasExt "rs") ../tests/nix)
      ))
    ]
  );
  sources = fileset.difference ../. unrelated;
in
rustPlatform.buildRustPackage {
  pname = crate;
  inherit ((lib.importTOML ../Cargo.toml).workspace.package) version;

  src = fileset.toSource {
    root = ../.;
    fileset = sources;
  };
  passthru.fileset = sources;
  cargoLock.lockFile = ../Cargo.lock;

  strictDeps = true;
  # The programs load NVML at run time, from the folder of the drivers on NixOS.
  nativeBuildInputs =
    lib.optional isLinux autoAddDriverRunpath ++ lib.optional selfDescribing installShellFiles;

  buildType = "packaged";
  cargoBuildFlags = [
    "--package"
    crate
  ];

  # Tests that need an API server run only in `make test`, because a build has no network to fetch one.
  checkType = "debug";
  # The tests use /proc and the tools of Linux.
  doCheck = isLinux;
  # `script` gives a test its terminal, and another makes a repository.
  nativeCheckInputs = [
    gitMinimal
    util-linux
  ];
  cargoTestFlags = [
    "--package"
    crate
    "--bins"
  ];

  postInstall =
    lib.optionalString (selfDescribing && stdenv.buildPlatform.canExecute stdenv.hostPlatform)
      ''
        mkdir manual
        $out/bin/${crate} manual manual
        installManPage manual/*
        installShellCompletion --cmd ${crate} \
          --bash <($out/bin/${crate} completions bash) \
          --fish <($out/bin/${crate} completions fish) \
          --zsh <($out/bin/${crate} completions zsh)
      '';

  meta = {
    inherit description;
    license = lib.licenses.asl20;
    mainProgram = crate;
    platforms = [
      "aarch64-linux"
      "x86_64-linux"
    ]
    ++ lib.optional forMac "aarch64-darwin";
  };
}
