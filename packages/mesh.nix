# hatrack-mesh. An argument named `rns` would be filled with the release of nixpkgs.
{ lib, python3Packages }:
let
  inherit (lib.importTOML ../mesh/pyproject.toml) project;
in
python3Packages.buildPythonApplication {
  pname = project.name;
  inherit (project) version;
  pyproject = true;
  src = lib.fileset.toSource {
    root = ../mesh;
    fileset = lib.fileset.union ../mesh/pyproject.toml ../mesh/hatrack_mesh;
  };
  build-system = [ python3Packages.setuptools ];
  dependencies = [ (python3Packages.callPackage ./rns.nix { }) ];
  pythonImportsCheck = [ "hatrack_mesh.__main__" ];
  meta = {
    inherit (project) description;
    license = lib.licenses.asl20;
    mainProgram = "hatrack-mesh";
    platforms = lib.platforms.linux;
  };
}
