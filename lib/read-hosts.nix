# The hosts of a folder that have a machine.json, as `nix run .#add` and `.#netboot -- --new` write it, for `mkCluster`.
{ lib, disks }:
folder:
let
  fileOf = name: folder + "/${name}/machine.json";
  keys = [
    "class"
    "disks"
    "encrypt"
    "hardwareId"
    "macAddresses"
    "system"
  ];

  read =
    name:
    let
      file = "hosts/${name}/machine.json";
      machine = builtins.addErrorContext "while reading ${file}" (lib.importJSON (fileOf name));
      unknown = lib.attrNames (removeAttrs machine keys);
      devices = lib.toList (machine.disks or [ ]);
      encrypt = machine.encrypt or false;
      layouts = {
        # The host's default.nix has one.
        "0" = { };
        "1" = disks.single-disk {
          device = lib.head devices;
          inherit encrypt;
        };
        "2" = disks.zfs-mirror { inherit devices encrypt; };
      };
    in
    lib.throwIf (unknown != [ ]) "${file} has ${toString unknown}, but only ${toString keys} are valid"
      {
        class = machine.class or (throw "${file} has no class");
        system = machine.system or (throw "${file} has no system");
        modules = [
          (folder + "/${name}")
          layouts.${toString (lib.length devices)}
          or (throw "${file} has more than two disks: name one for the system, or two for a mirror")
          {
            hatrack.host = {
              hardwareId = machine.hardwareId or null;
              macAddresses = machine.macAddresses or [ ];
            };
          }
        ];
      };
in
lib.mapAttrs (name: _: read name) (
  lib.filterAttrs (name: type: type == "directory" && builtins.pathExists (fileOf name)) (
    builtins.readDir folder
  )
)
