# Lists the parts of the flake that configurations of users rely on: options with their types, modules, functions of `lib`, packages and
# apps. tests/nix/run compares this with the last release (tests/released).
self:
let
  inherit (self.inputs.nixpkgs) lib;
  host = lib.head (lib.attrValues self.nixosConfigurations);

  # One line for each value of an enumeration, because new values are allowed.
  typeOf =
    type:
    if type.name == "enum" then
      let
        inherit (type.functor) payload;
      in
      map (value: " = ${builtins.toJSON value}") (payload.values or payload)
    else if type.nestedTypes ? elemType && type.name != "attrsOf" then
      map (line: " ${type.name}${line}") (typeOf type.nestedTypes.elemType)
    else
      [ " : ${type.name}" ];

  ofOption = option: map (line: "option ${lib.showOption option.loc}${line}") (typeOf option.type);
  options = lib.concatMap ofOption (
    lib.filter (option: !(option.internal or false)) (lib.collect lib.isOption host.options.hatrack)
  );

  ofFunction =
    name: value:
    [ "lib.${name}" ]
    ++ lib.optionals (lib.isFunction value) (
      map (argument: "lib.${name} { ${argument} }") (lib.attrNames (lib.functionArgs value))
    );
  ofSystem =
    output:
    lib.concatLists (
      lib.mapAttrsToList (
        system: values: map (name: "${output}.${system}.${name}") (lib.attrNames values)
      ) self.${output}
    );
in
lib.sort lib.lessThan (
  options
  ++ map (name: "nixosModules.${name}") (lib.attrNames self.nixosModules)
  ++ map (name: "homeModules.${name}") (lib.attrNames self.homeModules)
  ++ map (name: "lib.disks.${name}") (lib.attrNames self.lib.disks)
  ++ lib.concatLists (lib.mapAttrsToList ofFunction self.lib)
  ++ lib.concatMap ofSystem [
    "apps"
    "packages"
  ]
)
