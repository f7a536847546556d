# Refuses a host that would lack a secret: a path below /run/secrets must be declared, and a declared secret must be in its file.
{
  config,
  lib,
  modulesPath,
  options,
  ...
}:
let
  inherit (lib) mkOption types;
  inherit (import ../../lib/sops-file.nix { inherit lib; }) lacks;
  inherit (config) sops;
  cfg = config.hatrack.secrets;
  host = config.networking.hostName;

  secrets = lib.attrValues sops.secrets;
  templates = lib.attrValues sops.templates;

  # sops-nix takes the whole file in the other formats.
  hasKey =
    secret:
    secret.key != ""
    && lib.elem secret.format [
      "json"
      "yaml"
    ];
  isOwn = secret: cfg.file != null && secret.sopsFile == cfg.file;
  askedFor = secret: if isOwn secret then cfg.asked.${secret.key} or "its value" else "its value";

  # Without the validation, another file may exist only on the machine. A missing file has its own error.
  isMissing =
    secret:
    hasKey secret
    && (isOwn secret || sops.validateSopsFiles)
    && builtins.pathExists secret.sopsFile
    && lacks secret.key (builtins.readFile secret.sopsFile);
  inRepository = file: lib.last (builtins.match "(${builtins.storeDir}/[^/]+/)?(.*)" (toString file));
  whyMissing =
    secret:
    let
      file = inRepository secret.sopsFile;
      remedy =
        if askedFor secret == null then
          "run `nix run .#init`"
        else
          "run `sops edit ${file}`, and enter ${askedFor secret} under that name";
    in
    "${
      if isOwn secret then "hatrack.secrets.file" else file
    } of ${host} lacks the secret ${secret.key}: ${remedy}.";

  folder = "/run/secrets/";
  regular = lib.filter (secret: !secret.neededForUsers) secrets;
  declared =
    cfg.external
    ++ lib.catAttrs "path" (secrets ++ templates)
    ++ map (secret: folder + secret.name) regular
    ++ map (template: "${folder}rendered/${template.name}") templates;
  undeclared = lib.filterAttrs (_: path: lib.hasPrefix folder path && !lib.elem path declared) (
    lib.mapAttrs (_: lib.strings.normalizePath) (lib.filterAttrs (_: lib.isString) cfg.paths)
  );
  whyUndeclared =
    option: path:
    let
      name = lib.removePrefix folder path;
    in
    "${option} of ${host} is ${path}, which is not declared: add `sops.secrets.${lib.strings.escapeNixIdentifier name} = { };` to its configuration, and enter the secret with `sops edit`. If something else creates that file, add the path to hatrack.secrets.external.";

  # The entries of an option that the owner's modules define.
  foreign = map toString [
    (dirOf modulesPath)
    ../.
  ];
  ofOwner =
    option:
    lib.concatMap (definition: lib.attrValues (lib.intersectAttrs definition.value option.value)) (
      lib.filter (
        definition: !lib.any (root: lib.hasPrefix root (toString definition.file)) foreign
      ) option.definitionsWithLocations
    );
  commands =
    config.systemd.tmpfiles.rules
    ++ lib.concatMap lib.attrNames (lib.attrValues config.systemd.tmpfiles.settings)
    ++ lib.concatMap (service: [
      service.preStart
      service.script
      (toString (service.serviceConfig.ExecStart or ""))
    ]) (ofOwner options.systemd.services)
    # The script of sops-nix does not evaluate while its file is missing.
    ++ lib.concatMap (
      script:
      let
        text = builtins.tryEval (script.text or script);
      in
      lib.optional text.success text.value
    ) (ofOwner options.system.activationScripts);
  # Whatever names the path may create it.
  mayBeCreated =
    path:
    lib.any (lib.hasInfix path) commands
    || lib.any (mount: lib.hasPrefix folder "${mount}/" && lib.hasPrefix "${mount}/" "${path}/") (
      lib.attrNames config.fileSystems
    );
  uncreated = lib.mapAttrsToList whyUndeclared (
    lib.filterAttrs (_: path: !mayBeCreated path) undeclared
  );

  refuse = message: {
    inherit message;
    assertion = false;
  };
in
{
  _class = "nixos";

  options.hatrack.secrets = {
    external = mkOption {
      type = types.listOf (import ../../lib/secret-path.nix { inherit lib; });
      default = [ ];
      example = [ "/run/secrets/ledger-key" ];
      description = ''
        Files below `/run/secrets` that something other than sops-nix creates. The other options of hatrack may name them, although
        they are not in {option}`sops.secrets`.
      '';
    };

    paths = mkOption {
      type = types.attrsOf types.raw;
      default = { };
      internal = true;
      description = "The secret files that the services of this host need, by the option that names each. Other values than strings are ignored.";
    };

    asked = mkOption {
      type = types.attrsOf (types.nullOr types.str);
      default = { };
      internal = true;
      description = "What the owner must enter for a secret, by its name. With `null`, `nix run .#init` makes the secret.";
    };

    owed = mkOption {
      type = types.raw;
      readOnly = true;
      internal = true;
      description = "For `nix run .#init`: the secrets of the host's file that the owner enters, and messages about undeclared ones.";
      default = {
        entered = lib.filterAttrs (_: asked: asked != null) (
          lib.listToAttrs (
            map (secret: lib.nameValuePair secret.key (askedFor secret)) (
              lib.filter (secret: hasKey secret && isOwn secret) secrets
            )
          )
        );
        undeclared = lib.optionals (cfg.file != null) (lib.mapAttrsToList whyUndeclared undeclared);
      };
    };
  };

  config = {
    # sops-nix replaces /run/secrets as soon as it has one secret. Without any, the folder may belong to another program.
    assertions = map refuse (
      lib.unique (map whyMissing (lib.filter isMissing secrets))
      ++ lib.optionals (regular != [ ]) uncreated
    );
    warnings = lib.optionals (regular == [ ] && cfg.file != null) uncreated;
  };
}
