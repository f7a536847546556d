# The text of docs/reference/options.md. The evaluation fails if an option cannot be described there.
self:
let
  inherit (self.inputs) nixpkgs;
  inherit (nixpkgs) lib;

  # There is no host, so that a default cannot show the value of one.
  optionsOf =
    modules:
    let
      evaluated = lib.evalModules {
        modules = modules ++ [ { _module.check = false; } ];
        specialArgs = {
          config = throw "there is no host";
          modulesPath = "${nixpkgs}/nixos/modules";
          pkgs = nixpkgs.legacyPackages.x86_64-linux;
        };
      };
      all = lib.optionAttrSetToDocList (evaluated.options.hatrack or evaluated.options.programs);
      hidden = lib.filter (option: option.internal || !option.visible) all;
    in
    lib.filter (option: !lib.any (parent: lib.lists.hasPrefix parent.loc option.loc) hidden) all;

  words = text: lib.filter (word: lib.isString word && word != "") (builtins.split "[ \n]+" text);
  oneLine = text: toString (words text);

  mistakesOf =
    option:
    let
      shown = builtins.tryEval "${option.default.text or ""} ${option.example.text or ""}";
    in
    lib.optional (
      option.description == null || lib.length (words option.description) < 4
    ) "${option.name} needs a description of at least four words"
    ++ lib.optional (
      !shown.success || lib.hasInfix "${builtins.storeDir}/" shown.value
    ) "${option.name} needs a defaultText or a literal example: it shows a host or the store";

  code = text: if lib.hasInfix "`" text then "`` ${text} ``" else "`${text}`";
  # GitHub does not know the roles of the NixOS manual, and takes <name> outside of code for HTML.
  prose =
    text:
    lib.concatStringsSep "`" (
      lib.imap0 (index: if lib.mod index 2 == 0 then lib.replaceString "<" "&lt;" else lib.id) (
        lib.splitString "`" (lib.replaceStrings [ "{manpage}`" "{option}`" ] [ "`" "`" ] (oneLine text))
      )
    );
  value = shown: (if shown._type == "literalMD" then prose else code) (oneLine shown.text);
  typeOf =
    option:
    let
      parts = lib.splitString " matching the pattern " option.type;
      shorter = {
        "(submodule)" = "submodules";
        "16 bit unsigned integer; between 0 and 65535 (both inclusive)" = "port";
        "open submodule of (TOML value)" = "TOML table";
        " (both inclusive)" = "";
        ", meaning >0" = "";
      };
      plain = lib.replaceStrings (lib.attrNames shorter) (lib.attrValues shorter);
    in
    lib.concatStringsSep " matching " (
      [ (prose (plain (lib.head parts))) ]
      ++ map (pattern: code (lib.replaceString "\n" "\\n" pattern)) (lib.tail parts)
    );

  row =
    option:
    let
      hasExample = option ? example && option.type != "boolean";
      cells = [
        "${code option.name}<br>${typeOf option}${lib.optionalString option.readOnly ", read-only"}"
        (if option ? default then value option.default else "required")
        (prose option.description + lib.optionalString hasExample "<br>Example: ${value option.example}")
      ];
    in
    "| ${lib.concatMapStringsSep " | " (lib.replaceString "|" "\\|") cells} |";

  section = name: options: ''
    ## ${name}

    | option and type | default | description |
    |---|---|---|
    ${lib.concatMapStringsSep "\n" row options}
  '';

  options = optionsOf (
    with self.nixosModules;
    [
      default
      installer
      pi-image
    ]
  );
  homeOptions = optionsOf [ self.homeModules.default ];
  groups = lib.groupBy (option: lib.elemAt option.loc 1) options;

  # The checks and the escaping, on options that are made to need them.
  samples = optionsOf [
    (
      { config, ... }:
      {
        options.hatrack = lib.mapAttrs (_: lib.mkOption) {
          awkward = {
            type = lib.types.strMatching "a|\n";
            example = "<b>";
            description = "Sets <name> or\n{option}`x.<name>`.";
          };
          ofHost = {
            default = config.networking.hostName;
            description = "The name of the host.";
          };
          silent = { };
          stored = {
            default = "${builtins.storeDir}/x";
            description = "A path in the store.";
          };
          terse.description = "The key.";
        };
      }
    )
  ];
  refused = lib.catAttrs "name" (lib.filter (option: mistakesOf option != [ ]) samples);
  escaped = ''| `hatrack.awkward`<br>string matching `a\|\n` | required | Sets &lt;name> or `x.<name>`.<br>Example: `"<b>"` |'';

  mistakes =
    lib.concatMap mistakesOf (options ++ homeOptions)
    ++ lib.optional (
      toString refused != "hatrack.ofHost hatrack.silent hatrack.stored hatrack.terse"
    ) "of the samples, these are refused: ${toString refused}"
    ++ lib.optional (
      row (lib.head samples) != escaped
    ) "a sample is shown as ${row (lib.head samples)}";
in
lib.throwIf (mistakes != [ ]) "the options have mistakes:\n${lib.concatLines mistakes}" ''
  *Generated from `modules/` by `UPDATE=1 tests/nix/run hosts`. Do not edit it.*

  # NixOS options

  The options of `nixosModules`, and at the end those of [Home Manager](#home-manager). The [class](../classes) of a host and its disk layout enable the modules that they need, and so override some defaults. An option is *required* only if its module is enabled. [configuration.md](configuration.md) has the keys of each `settings`.

  ${lib.concatMapStringsSep " · " (name: "[${name}](#hatrack${lib.toLower name})") (
    lib.attrNames groups
  )}

  ${lib.concatStringsSep "\n" (lib.mapAttrsToList (name: section "hatrack.${name}") groups)}
  ${lib.removeSuffix "\n" (section "Home Manager" homeOptions)}
''
