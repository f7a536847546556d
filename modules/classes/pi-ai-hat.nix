# The class `pi-ai-hat`: a Raspberry Pi with an accelerator.
{
  config,
  lib,
  options,
  ...
}:
let
  inherit (config.hatrack) host;
in
{
  _class = "nixos";

  config = lib.mkIf (host.class == "pi-ai-hat") {
    assertions = [
      {
        assertion = !config.boot.loader.systemd-boot.enable;
        message = "boot.loader.systemd-boot.enable is set on ${host.name}, a Raspberry Pi: its firmware starts U-Boot, which reads the menu of boot.loader.generic-extlinux-compatible. Unset it.";
      }
      {
        assertion = host.install == "sd-image";
        message = "hatrack.host.install of ${host.name} is ${host.install}: a Raspberry Pi cannot kexec into an installer. Set it to sd-image; `nix run .#install -- ${host.name}` says how to write the card.";
      }
      {
        assertion = options ? hardware.raspberry-pi.firmware;
        message = "${host.name} has no module for its board, which provides the firmware: add one of nixos-hardware to its modules, such as hatrack.inputs.nixos-hardware.nixosModules.raspberry-pi-5.";
      }
      {
        assertion = config.nixpkgs.hostPlatform.system == "aarch64-linux";
        message = "the system of ${host.name} is ${config.nixpkgs.hostPlatform.system}: a Raspberry Pi is aarch64-linux.";
      }
    ];

    hatrack.host.install = lib.mkDefault "sd-image";
    # The kernel of the boards disables the memory cgroup, and k3s does not start without it.
    boot.kernelParams = lib.mkIf config.hatrack.k3s.enable [ "cgroup_enable=memory" ];
  };
}
