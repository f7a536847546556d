# Returns the files that a program includes, and that are missing in the sources of its package.
self:
let
  inherit (self.inputs.nixpkgs) lib;
  root = ../..;
  programs = lib.concatMap (
    build: build.programs
  ) (lib.importJSON ../../packages/cargo/selections.json).builds;

  filesOf = program: lib.fileset.toList self.packages.x86_64-linux.${program}.fileset;

  # The files that a source has in `include_str!` or `include_bytes!`.
  includedBy =
    file:
    map (found: dirOf file + "/${lib.last found}") (
      lib.filter lib.isList (
        builtins.split "include_(str|bytes)!\\(\"([^\"]+)\"" (builtins.readFile file)
      )
    );

  includedIn =
    files: lib.concatMap includedBy (lib.filter (file: lib.hasSuffix ".rs" (baseNameOf file)) files);

  mistakesOf =
    program:
    let
      files = filesOf program;
    in
    map (
      file:
      "${program} includes ${lib.path.removePrefix root file}: add it to `includes` in packages/cargo/selections.json"
    ) (lib.subtractLists files (includedIn files));
in
lib.concatMap mistakesOf programs
++ lib.optional (
  !lib.elem ../../k8s/hats/policy.yaml (includedIn (filesOf "hatrack"))
) "included files are not found"
