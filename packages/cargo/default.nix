# The selections of programs that share their compiled dependencies. tests/packaged reads selections.json too:
#
#   builds      each starts with the dependencies of the one before. The agent is first and alone, so that no other program adds to its size
#               or rebuilds it
#   includes    the files that a member includes from outside its src/
#   tests       the arguments of each `cargo test` in `checks.tests`
{ callPackage, lib }:
let
  select = callPackage ./selection.nix { };
in
lib.foldl (
  earlier: build:
  earlier ++ [ (select (build // { previous = if earlier == [ ] then null else lib.last earlier; })) ]
) [ ] (lib.importJSON ./selections.json).builds
