# Reticulum in a release with the MIT licence. That of nixpkgs has another: see docs/mesh.md.
{
  buildPythonPackage,
  cryptography,
  fetchPypi,
  lib,
  pyserial,
}:
buildPythonPackage rec {
  pname = "rns";
  version = "0.9.3";
  format = "wheel";
  src = fetchPypi {
    inherit format pname version;
    dist = "py3";
    python = "py3";
    hash = "sha256-AnDJiKK4mLKDSM14E4ZnEV1O8/fgnIZTG6rvvuNe+FE=";
  };
  dependencies = [
    cryptography
    pyserial
  ];
  meta = {
    description = "Networking stack for slow links";
    license = lib.licenses.mit;
  };
}
