# Returns the text of a TOML file. pkgs.formats.toml would need a build, and the lock is read during the evaluation.
{ lib }:
let
  pairs = lib.mapAttrsToList (key: value: "${builtins.toJSON key} = ${inline value}");

  inline =
    value:
    if lib.isAttrs value then
      "{ ${lib.concatStringsSep ", " (pairs value)} }"
    else if lib.isList value then
      "[${lib.concatMapStringsSep ", " inline value}]"
    else
      builtins.toJSON value;
in
table: lib.concatLines (pairs table)
