# The secrets of monitoring. Each comes from a file that an option names, or else from sops, and reaches its service as a credential.
{ config, lib, ... }:
let
  inherit (lib) mkOption types;
  inherit (config.hatrack) host;
  inherit (config.hatrack.monitoring) secrets;
  sopsFile = config.hatrack.secrets.file;

  fromSops = lib.filterAttrs (_: secret: secret.file == null) secrets;
  fileOf =
    name: secret: if secret.file != null then secret.file else config.sops.secrets.${name}.path or "";

  secret.options = {
    asked = mkOption {
      type = types.nullOr types.str;
      default = null;
      description = "What the owner must enter. With `null`, `nix run .#init` makes the secret.";
    };
    file = mkOption {
      type = types.nullOr types.str;
      description = "The value of its option.";
    };
    option = mkOption {
      type = types.str;
      description = "The name of its option, below `hatrack.monitoring`.";
    };
    service = mkOption {
      type = types.str;
      description = "The service that reads it.";
    };
  };
in
{
  _class = "nixos";

  options.hatrack.monitoring.secrets = mkOption {
    type = types.attrsOf (types.submodule secret);
    default = { };
    internal = true;
    description = "The secrets that this host needs for monitoring, by name.";
  };

  config = {
    assertions = lib.mapAttrsToList (name: secret: {
      assertion = sopsFile != null;
      message = "hatrack.monitoring.${secret.option} of ${host.name} is not set: set hatrack.secrets.file to a sops file with the secret ${name}, or set the option to a file on the machine.";
    }) fromSops;

    hatrack.secrets = {
      asked = lib.mapAttrs (_: secret: secret.asked) fromSops;
      paths = lib.mapAttrs' (
        _: secret: lib.nameValuePair "hatrack.monitoring.${secret.option}" secret.file
      ) secrets;
    };

    sops.secrets = lib.mkIf (sopsFile != null) (
      lib.mapAttrs (_: secret: { restartUnits = [ "${secret.service}.service" ]; }) fromSops
    );

    systemd.services = lib.mkMerge (
      lib.mapAttrsToList (name: secret: {
        ${secret.service}.serviceConfig.LoadCredential = [ "${name}:${fileOf name secret}" ];
      }) secrets
    );
  };
}
