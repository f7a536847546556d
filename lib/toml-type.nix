# The type of `pkgs.formats.toml`, without `pkgs`: other hosts read some of the settings, and must not load nixpkgs for that.
{ lib }:
let
  inherit (lib) types;

  value =
    types.oneOf [
      types.bool
      types.int
      types.float
      types.str
      types.path
      (types.attrsOf value)
      (types.listOf value)
    ]
    // {
      description = "TOML value";
    };
in
value
