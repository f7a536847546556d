# The values that our modules give an option. Those of NixOS are left out, because they differ between its releases.
{ lib }:
option:
lib.catAttrs "value" (
  lib.filter (
    definition: lib.hasPrefix (toString ../../modules) (toString definition.file)
  ) option.definitionsWithLocations
)
