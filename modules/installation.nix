# Facts about the host that the installer needs before it changes the machine.
{
  config,
  lib,
  ...
}:
let
  inherit (config.hatrack) agent cluster host;

  layers =
    content:
    [ content ]
    ++ lib.optionals (content ? content && content.content != null) (layers content.content);
  partitions = lib.concatMap (disk: lib.attrValues (disk.content.partitions or { })) (
    lib.attrValues config.disko.devices.disk
  );
in
{
  _class = "nixos";

  options.hatrack.installation = lib.mkOption {
    type = lib.types.attrsOf lib.types.anything;
    readOnly = true;
    internal = true;
    description = "Facts for `nix run .#install`.";
    default = {
      inherit (config.hatrack.host) class install;
      inherit (config.nixpkgs.hostPlatform) system;
      # The installer asks the founder itself whether it is Ready, because there is no cluster yet.
      founds = cluster.founder == host.name;
      # The founder has the administrator's kubeconfig.
      founderAddress = cluster.hosts.${toString cluster.founder}.address or null;
      # An id that the configuration gives cannot be read from the hardware.
      hardwareId = if agent.settings ? hardware-id then null else host.hardwareId;
      report = config.hardware.facter.reportPath != null;
      # The initrd must have the driver of the disk, because all other modules are on that disk.
      initrdModules = config.boot.initrd.availableKernelModules ++ config.boot.initrd.kernelModules;
      disks = lib.mapAttrsToList (_: disk: disk.device) config.disko.devices.disk;
      encrypted = lib.any (
        partition: lib.any (layer: layer.type == "luks") (layers partition.content)
      ) partitions;
      # Path of the key that decrypts the host's secrets.
      hostKey = if config.hatrack.secrets.file == null then null else config.hatrack.secrets.hostKey;
      # Path of the enrollment token. It is null if the token is among the host's secrets, which are in /run.
      tokenFile =
        if
          agent.enable
          && agent.enrollment.by == "token"
          && !lib.hasPrefix "/run/" (toString agent.enrollment.tokenFile)
        then
          agent.enrollment.tokenFile
        else
          null;
    };
  };
}
