{ lib, ... }:
{
  hatrack = {
    host.address = "10.0.0.7";
    agent.expects.gpus = 1;
    # nvidia-open for RTX 20 and newer, nvidia-closed for older NVIDIA cards, or amdgpu.
    gpu.driver = "nvidia-open";
  };
  # Selects the drivers. `nix run .#install -- gpu-1 root@ADDRESS --report` creates the file.
  hardware.facter.reportPath = lib.mkIf (builtins.pathExists ./facter.json) ./facter.json;
  system.stateVersion = "26.05";
}
