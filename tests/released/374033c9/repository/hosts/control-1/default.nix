{ lib, ... }:
{
  hatrack.host.address = "10.0.0.1";
  # Selects the drivers. `nix run .#install -- control-1 root@ADDRESS --report` creates the file.
  hardware.facter.reportPath = lib.mkIf (builtins.pathExists ./facter.json) ./facter.json;
  system.stateVersion = "26.05";
}
