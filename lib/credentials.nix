# Gives a service that does not run as root the files that its settings name, as credentials of systemd.
#
#   unit       the name of the service
#   settings   those of its program, with the paths on the machine
#   files      the keys of those that may name a secret, as `TABLE.KEY`
#   always     those among them that are loaded wherever they are
#
# The others are loaded only if sops-nix gives them to root alone. Elsewhere they may name files beside them, or be renewed in place.
{ config, lib }:
{
  unit,
  settings,
  files,
  always ? [ ],
}:
let
  keyOf = lib.splitString ".";
  named = lib.filterAttrs (_: path: lib.isString path && lib.hasPrefix "/" path) (
    lib.genAttrs files (file: lib.attrByPath (keyOf file) null settings)
  );

  onlyRootReads = import ./only-root-reads.nix { inherit config lib; };
  loaded = lib.filterAttrs (
    file: path: !lib.hasPrefix "/run/credentials/" path && (lib.elem file always || onlyRootReads path)
  ) named;
in
{
  inherit named;

  settings = lib.foldl' lib.recursiveUpdate settings (
    map (file: lib.setAttrByPath (keyOf file) "/run/credentials/${unit}.service/${file}") (
      lib.attrNames loaded
    )
  );

  LoadCredential = lib.mapAttrsToList (file: path: "${file}:${path}") loaded;
  # With a default, the service starts even if a file is missing, and its program says what it cannot do.
  SetCredential = map (file: "${file}:\\n") (lib.attrNames loaded);
}
