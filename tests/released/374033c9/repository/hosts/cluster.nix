# Settings of all machines.
{ config, ... }:
{
  hatrack = {
    # The machine that founds the cluster. All others join it.
    cluster.founder = "control-1";

    # Public ssh keys of the administrators, who log in as root. At least one is required.
    base.sshKeys = [ ];

    # The secrets of each host. `nix run .#init` creates these files.
    secrets.file = ./${config.networking.hostName}/secrets.yaml;

    # The limits of hats and the identities of people. `nix run .#init` creates this file too.
    society.policy = ../k8s/hats/policy.yaml;
  };
}
