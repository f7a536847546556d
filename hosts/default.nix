# An example cluster of four hosts. The folder of a host has its own settings. Its hardware report comes from a virtual machine with
# the same disks (docs/dev/nixos-assumptions.md).
inputs: {
  modules = [ ./cluster.nix ];

  hosts = {
    control-1 = {
      class = "control-plane";
      system = "x86_64-linux";
      modules = [ ./control-1 ];
    };

    gpu-1 = {
      class = "gpu-worker";
      system = "x86_64-linux";
      modules = [ ./gpu-1 ];
    };

    phones-1 = {
      class = "phone-orchestrator";
      system = "x86_64-linux";
      modules = [ ./phones-1 ];
    };

    pi-1 = {
      class = "pi-ai-hat";
      system = "aarch64-linux";
      modules = [
        inputs.nixos-hardware.nixosModules.raspberry-pi-5
        ./pi-1
      ];
    };
  };
}
