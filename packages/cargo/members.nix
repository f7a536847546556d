# Returns the members of the workspace that some programs are made of, without those that only their tests use.
{ lib }:
let
  inherit (lib) fileset;
  root = ../..;
  inherit (lib.importTOML (root + "/Cargo.toml")) workspace;
  inherit (lib.importJSON ./selections.json) includes;

  # A pattern is FOLDER/*.EXTENSION, and matches at any depth.
  filesOf =
    pattern:
    let
      parts = lib.splitString "/*." pattern;
    in
    fileset.fileFilter (file: file.hasExt (lib.last parts)) (root + "/${lib.head parts}");

  withoutTests = lib.flip removeAttrs [
    "bench"
    "dev-dependencies"
    "example"
    "lints"
    "test"
  ];

  read = folder: rec {
    inherit folder;
    key = manifest.package.name;

    manifest = lib.pipe (root + "/${folder}/Cargo.toml") [
      lib.importTOML
      withoutTests
      (whole: whole // { target = lib.mapAttrs (_: withoutTests) (whole.target or { }); })
    ];

    dependencies = lib.concatMap (
      table: lib.attrNames (table.dependencies or { } // table.build-dependencies or { })
    ) ([ manifest ] ++ lib.attrValues manifest.target);

    files = fileset.unions (
      [
        (root + "/${folder}/src")
        (fileset.maybeMissing (root + "/${folder}/build.rs"))
      ]
      ++ map filesOf (includes.${folder} or [ ])
    );
  };

  members = lib.listToAttrs (
    map (member: lib.nameValuePair member.key member) (map read workspace.members)
  );
in
programs:
lib.genericClosure {
  startSet = lib.attrVals programs members;
  operator = member: lib.attrVals (lib.filter (name: members ? ${name}) member.dependencies) members;
}
