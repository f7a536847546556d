# The class `gpu-worker`: a Kubernetes worker with GPUs.
{
  config,
  lib,
  ...
}:
{
  _class = "nixos";

  config = lib.mkIf (config.hatrack.host.class == "gpu-worker") {
    assertions = [
      {
        assertion = config.hatrack.gpu.driver != null;
        message = "hatrack.gpu.driver of ${config.hatrack.host.name} is not set: set it to nvidia-open, nvidia-closed or amdgpu. It has no default, because GPUs are unusable with the wrong driver.";
      }
    ];

    hatrack.k3s.enable = true;
    # GPUs and their kernel modules need firmware.
    hardware.enableRedistributableFirmware = lib.mkDefault true;
  };
}
