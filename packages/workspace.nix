# One program of the Cargo workspace. The vendored libusb needs only the C compiler of the standard environment.
{
  autoAddDriverRunpath,
  installShellFiles,
  lib,
  rustPlatform,
  stdenv,

  # The value of ./cargo.
  hatrackSelections,

  # The package in the workspace. Its binary has the same name.
  crate,
  description,
  # Whether the program also compiles for macOS.
  forMac ? false,
  # Whether the program prints its own manual pages and completions.
  selfDescribing ? false,
}:
let
  selection =
    lib.findFirst (selection: lib.elem crate selection.programs)
      (throw "${crate} is in no selection: add it to `builds` in packages/cargo/selections.json")
      hatrackSelections;

  arguments = selection.argumentsFor crate;
in
rustPlatform.buildRustPackage (
  arguments
  // {
    # The programs load NVML at run time, from the folder of the drivers on NixOS.
    nativeBuildInputs =
      arguments.nativeBuildInputs
      ++ lib.optional stdenv.hostPlatform.isLinux autoAddDriverRunpath
      ++ lib.optional selfDescribing installShellFiles;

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
)
