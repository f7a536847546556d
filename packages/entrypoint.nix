# The first process in the container of a run. It is static, because it has to start in any image.
{
  callPackage,
  glibc,
  lib,
  rustPlatform,
}:
let
  crate = "hatrack-entrypoint";
  selection = callPackage ./cargo/selection.nix { } {
    name = "entrypoint";
    programs = [ crate ];
    previous = null;
  };
in
rustPlatform.buildRustPackage (
  selection.argumentsFor crate
  // {
    # The dependencies of the selection have other flags.
    preConfigure = "";
    # Cargo gives these to the program, and not to build scripts, which would find the static C library too if it were among the inputs.
    env.RUSTFLAGS = "-C target-feature=+crt-static -L native=${glibc.static}/lib";

    postInstall = ''
      if "$READELF" --program-headers $out/bin/${crate} | grep INTERP; then
        echo "${crate} is not static" >&2
        exit 1
      fi
    '';

    meta = {
      description = "Keeps the log of a run, and stops its processes in time";
      license = lib.licenses.asl20;
      mainProgram = crate;
      platforms = [
        "aarch64-linux"
        "x86_64-linux"
      ];
    };
  }
)
