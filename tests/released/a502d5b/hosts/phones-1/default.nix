{ lib, ... }:
{
  hatrack = {
    host.address = "10.99.0.34";
    agent.expects.phones = 20;
  };
  hardware.facter.reportPath = lib.mkIf (builtins.pathExists ./facter.json) ./facter.json;
  system.stateVersion = "26.05";
}
