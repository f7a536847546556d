# The classes of machines. modules/classes/NAME.nix has the settings of each.
[
  "control-plane"
  "gpu-worker"
  "phone-orchestrator"
  "pi-ai-hat"
  "worker"
]
