# Units whose programs cannot run in the harness. They count as untested: /etc/stand-ins names them, and each case prints it.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  # These need NVIDIA's driver, and do nothing here.
  stubs = lib.optionals (config.hatrack.gpu.isNvidia or false) [
    "hatrack-mig-monitor"
    "nvidia-container-toolkit-cdi-generator"
    "nvidia-persistenced"
  ];
  replaced = lib.optional config.services.k3s.enable "k3s";
in
{
  systemd.services = lib.genAttrs stubs (_: {
    serviceConfig = lib.mkForce {
      Type = "oneshot";
      RemainAfterExit = true;
      ExecStart = "${pkgs.coreutils}/bin/true";
    };
  });
  services.acpid.enable = lib.mkForce false;
  hardware.graphics.enable = lib.mkForce false;
  environment.etc.stand-ins.text = lib.concatMapStrings (name: "${name}.service\n") (
    stubs ++ replaced
  );
}
