# Returns the switches and choices of the modules that no whole system is evaluated with, and the options that the manual names although
# they do not exist.
self:
let
  inherit (self.inputs.nixpkgs) lib;
  hosts = lib.concatMap lib.attrValues (
    [ self.nixosConfigurations ] ++ lib.attrValues (import ./systems.nix self)
  );
  inherit (lib.head hosts) options;

  # These choices change only a label or a file for other programs.
  harmless = [
    "hatrack.host.power.by"
    "hatrack.host.profile"
  ];

  valuesOf =
    type:
    if type.name == "bool" then
      [ true ]
    else if type.name == "enum" then
      type.functor.payload.values
    else if type.name == "nullOr" then
      valuesOf type.nestedTypes.elemType
    else
      [ ];
  unused =
    option:
    map (value: "no host of tests/nix/systems.nix has ${option} = ${builtins.toJSON value}") (
      lib.filter (value: !lib.any (host: lib.getAttrFromPath option.loc host.config == value) hosts) (
        valuesOf option.type
      )
    );

  # `hatrack.a.b` at the start of a piece of code. With a slash, it names a format of JSON, and hatrack.toml is a file.
  namedIn =
    page:
    lib.filter (name: !lib.hasInfix "/" name && name != "toml") (
      lib.concatLists (
        lib.filter lib.isList (
          builtins.split "`hatrack\\.([-a-zA-Z0-9./]*[a-zA-Z0-9])" (builtins.readFile page)
        )
      )
    );
  exists =
    path: below:
    path == [ ]
    || lib.isOption below
    || below ? ${lib.head path} && exists (lib.tail path) below.${lib.head path};
  # Outputs of the flake count too.
  unknown =
    page:
    map (name: "${baseNameOf page} names hatrack.${name}, which is not an option") (
      lib.filter (name: !exists (lib.splitString "." name) (self // options.hatrack)) (namedIn page)
    );
  pages = lib.filter (lib.hasSuffix ".md") (
    [ ../../README.md ]
    ++ lib.concatMap lib.filesystem.listFilesRecursive [
      ../../docs
      ../../template
    ]
  );
in
lib.concatMap unused (
  lib.filter (option: !lib.elem "${option}" harmless) (lib.collect lib.isOption options.hatrack)
)
++ lib.concatMap unknown pages
++ lib.optional (exists [ "cilium" "enabled" ] options.hatrack) "a misspelt option counts as known"
