# Returns the part of Cargo.lock that some members reach. It can have optional crates that only other members enable, which Cargo drops.
{ lib }:
members:
let
  lock = lib.importTOML ../../Cargo.lock;
  versions = lib.groupBy (crate: crate.name) lock.package;

  # A reference has a version only while the lock has several, so any other crate can change its spelling.
  find =
    reference:
    let
      words = lib.splitString " " reference;
      isMeant = crate: lib.length words == 1 || crate.version == lib.elemAt words 1;
    in
    lib.head (lib.filter isMeant versions.${lib.head words});

  spell = crate: "${crate.name} ${crate.version}";

  # The lock does not tell the dependencies of a member's tests from the others.
  dependenciesOf =
    crate:
    let
      member = lib.findFirst (member: member.key == crate.name) null members;
      isUsed = dependency: member == null || lib.elem dependency.name member.dependencies;
    in
    lib.filter isUsed (map find (crate.dependencies or [ ]));

  keyed = map (crate: crate // { key = spell crate; });

  reached = lib.genericClosure {
    startSet = keyed (map (member: find member.key) members);
    operator = crate: keyed (dependenciesOf crate);
  };
in
{
  inherit (lock) version;
  package = map (
    crate: removeAttrs crate [ "key" ] // { dependencies = map spell (dependenciesOf crate); }
  ) reached;
}
