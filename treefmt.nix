# How every file of the repository is laid out; `nix fmt` applies it and `checks.formatting` compares.
{
  projectRootFile = "flake.nix";
  programs = {
    deadnix.enable = true;
    nixfmt.enable = true;
    rustfmt = {
      enable = true;
      edition = "2024";
    };
    shellcheck.enable = true;
  };
  # NixOS and disko generate these. tests/nix/verify checks them with other rules.
  settings.formatter.shellcheck.excludes = [ "tests/nix/texts/*" ];
  # In addition to *.sh.
  settings.formatter.shellcheck.includes = [
    ".ci/run"
    "packages/aarch64/*"
    "packages/add/survey"
    "packages/debian/build"
    "tests/aarch64/{package,run}"
    "tests/addresses"
    "tests/support/control-plane/download"
    "tests/dependencies"
    "tests/install"
    "tests/logql/run"
    "tests/machine/zfs/cc"
    "tests/nix/{clone,digest,examples,format,init,install,new,repositories,repository,run,scripts,staleness,tpm,two-hosts,verify,write-texts}"
    "tests/nix/installation/*"
    "tests/nix/rebuilds"
    "tests/packaged"
    "tests/promises"
    "tests/runner/{run,step,summary,test}"
    "tests/setup"
  ];
}
