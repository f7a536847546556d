# Returns the files of the Cargo workspace that are missing in the sources of the packages. Without any one of them, the workspace does
# not build.
self:
let
  inherit (self.inputs.nixpkgs) lib;
  root = ../..;
  files = map (file: lib.removePrefix "${toString root}/" (toString file)) (
    lib.fileset.toList self.packages.x86_64-linux.hatrack-agent.fileset
  );
  isThere = file: lib.elem file files;

  targetsOf =
    member:
    let
      manifest = lib.importTOML (root + "/${member}/Cargo.toml");
      named = lib.concatMap (kind: manifest.${kind} or [ ]) [
        "bench"
        "bin"
        "example"
        "test"
      ];
      paths = lib.catAttrs "path" (named ++ lib.optional (manifest ? lib) manifest.lib);
      # Files that Cargo finds by their path, if they exist.
      found = lib.filter (file: builtins.pathExists (root + "/${member}/${file}")) [
        "build.rs"
        "src/lib.rs"
        "src/main.rs"
      ];
    in
    map (file: "${member}/${file}") ([ "Cargo.toml" ] ++ paths ++ found);

  # The files that a source has in `include_str!` or `include_bytes!`.
  includedBy =
    file:
    map
      (
        found:
        lib.removePrefix "./" (lib.path.removePrefix root (root + "/${dirOf file}/${lib.last found}"))
      )
      (
        lib.filter lib.isList (
          builtins.split "include_(str|bytes)!\\(\"([^\"]+)\"" (builtins.readFile (root + "/${file}"))
        )
      );
  included = lib.concatMap includedBy (lib.filter (lib.hasSuffix ".rs") files);

  wanted = [
    "Cargo.lock"
    "Cargo.toml"
  ]
  ++ included
  ++ lib.concatMap targetsOf (lib.importTOML (root + "/Cargo.toml")).workspace.members;
in
map (file: "${file} is missing in the sources of the packages") (
  lib.filter (file: !isThere file) wanted
)
++ lib.optional (!lib.elem "k8s/hats/policy.yaml" included) "included files are not found"
