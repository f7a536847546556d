{ lib, ... }:
{
  hatrack = {
    host.address = "10.99.0.33";
    agent.expects.gpus = 1;
    gpu.driver = "nvidia-closed";
  };
  hardware.facter.reportPath = lib.mkIf (builtins.pathExists ./facter.json) ./facter.json;
  system.stateVersion = "26.05";
}
