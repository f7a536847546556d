{ lib, ... }:
{
  hatrack = {
    host.address = "10.99.0.32";
    agent.expects.gpus = 8;
    gpu.driver = "nvidia-open";
  };
  hardware.facter.reportPath = lib.mkIf (builtins.pathExists ./facter.json) ./facter.json;
  system.stateVersion = "26.05";
}
