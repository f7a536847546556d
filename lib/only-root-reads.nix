# Whether a path is a secret or a template that sops-nix gives to root alone, as it does by default.
{ config, lib }:
path:
lib.any (
  secret:
  secret.path == path
  && lib.defaultTo "root" secret.owner == "root"
  && lib.defaultTo 0 secret.uid == 0
  && lib.hasSuffix "00" secret.mode
) (lib.attrValues config.sops.secrets ++ lib.attrValues config.sops.templates)
