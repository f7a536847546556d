# The flake with inputs from folders instead of flake.lock, for machines without a network.
#
#   nix eval --impure --file tests/nix/evaluate.nix --argstr nixpkgs ~/nixpkgs --argstr inputs ~/inputs ATTRIBUTE
#
# `inputs` is a folder with checkouts that have the names of flake.nix.
{ nixpkgs, inputs }:
let
  call =
    path: arguments:
    let
      self = (import (path + "/flake.nix")).outputs (arguments // { inherit self; }) // {
        inputs = arguments;
        outPath = path;
        sourceInfo = { };
      };
    in
    self;

  release = call (/. + nixpkgs) { };
  input = name: call (/. + inputs + "/${name}") { nixpkgs = release; };
in
call ../../. {
  nixpkgs = release;
  # The evaluation does not read this input, so any file will do.
  advisory-db = builtins.toFile "advisory-db" "";
  disko = input "disko";
  nixos-hardware = input "nixos-hardware";
  sops-nix = input "sops-nix";
  treefmt-nix = input "treefmt-nix";
}
