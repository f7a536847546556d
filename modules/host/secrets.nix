# Secrets. Each machine has an encrypted file of its own, and finds the decrypted secrets in /run/secrets.
{
  config,
  lib,
  ...
}:
let
  cfg = config.hatrack.secrets;
  isThere = builtins.pathExists cfg.file;
  # sops adds the key `sops`, in YAML and in JSON.
  isEncrypted = lib.any (line: builtins.match "[[:space:]]*\"?sops\"?:.*" line != null) (
    lib.splitString "\n" (builtins.readFile cfg.file)
  );
in
{
  _class = "nixos";

  imports = [ ./secret-checks.nix ];

  options.hatrack.secrets = {
    file = lib.mkOption {
      type = lib.types.nullOr lib.types.path;
      default = null;
      example = lib.literalExpression "./secrets.yaml";
      description = ''
        File in the repository with the secrets of this host, encrypted by sops. With `null`, set the path of each secret in the
        options of the modules.
      '';
    };

    hostKey = lib.mkOption {
      type = import ../../lib/secret-path.nix { inherit lib; };
      default = "/var/lib/sops-nix/key.txt";
      description = ''
        Path of the host's age key, which decrypts its secrets. The installer puts the key there before the first boot.
      '';
    };

    reads = lib.mkOption {
      type = lib.types.attrsOf lib.types.anything;
      readOnly = true;
      internal = true;
      description = "For `nix run .#init`: the file of the host, the names of its secrets, and what the owner must add.";
      default = {
        file = if cfg.file == null then null else toString cfg.file;
        names = lib.optionals (cfg.file != null) (
          map (secret: secret.key) (
            lib.filter (secret: secret.sopsFile == cfg.file) (lib.attrValues config.sops.secrets)
          )
        );
      }
      // cfg.owed;
    };
  };

  config = lib.mkIf (cfg.file != null) {
    assertions = [
      {
        assertion = isThere;
        message = "hatrack.secrets.file of ${config.networking.hostName}, ${toString cfg.file}, does not exist: run `nix run .#init`, then `git add` the file, because a flake sees no others.";
      }
      {
        assertion = isThere -> isEncrypted;
        message = "hatrack.secrets.file of ${config.networking.hostName}, ${toString cfg.file}, is not encrypted by sops: every user could read it in the Nix store. Run `sops encrypt --in-place` on it, and replace the secrets in it, which may be known by now.";
      }
    ];

    sops = {
      defaultSopsFile = cfg.file;
      # Use only the key from the installation: the secrets are not encrypted for a key that the machine generates.
      age.keyFile = cfg.hostKey;
      age.sshKeyPaths = [ ];
      gnupg.sshKeyPaths = [ ];
    };
  };
}
