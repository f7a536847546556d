# Evaluates homeModules.default with Home Manager, which is no input of the flake. Returns the result of each check, and the script of a login.
self: homeManager:
let
  inherit (self.inputs) nixpkgs;
  inherit (nixpkgs) lib;

  home =
    system: modules:
    import "${homeManager}/modules" {
      pkgs = nixpkgs.legacyPackages.${system};
      configuration = {
        imports = [ self.homeModules.default ] ++ modules;
        home = {
          enableNixpkgsReleaseCheck = false;
          homeDirectory = "/home/ada";
          stateVersion = "26.05";
          username = "ada";
        };
        manual.manpages.enable = false;
        xdg.configHome = "/home/ada/elsewhere";
      };
    };
  using = settings: {
    programs.hatrack = settings // {
      enable = true;
    };
  };
  linux = "x86_64-linux";
  mac = "aarch64-darwin";

  # The example of the manual.
  page = lib.splitString "```" (builtins.readFile ../../docs/computers.md);
  example = lib.removePrefix "nix" (lib.findFirst (lib.hasPrefix "nix\n# home.nix") null page);
  sender = import (builtins.toFile "home.nix" "{ config, ... }: { ${example} }");
  lender = using {
    lending.lender.enable = true;
    lending.settings.lender.watchdog = "1s";
  };

  homes = lib.mapAttrs (_: evaluated: evaluated.config) {
    off = home linux [ ];
    tools = home linux [ (using { kubeconfig = "/@home@/ada's $config"; }) ];
    mac = home mac [ sender ];
    lender = home linux [
      sender
      lender
    ];
  };
  partsOf =
    config:
    let
      names =
        map lib.getName config.home.packages ++ lib.catAttrs "target" (lib.attrValues config.home.file);
      ours = lib.filter (name: name == "kubectl" || lib.hasInfix "hatrack" name) names;
    in
    builtins.seq config.home.activationPackage.drvPath (toString ours);
  ofSender = "hatrack kubectl hatrack-lend .config/hatrack/lend.toml";
  units = "elsewhere/systemd/user";
  inherit (homes.lender.programs.hatrack) lending;

  # Home Manager throws if an assertion fails, and Nix cannot read that message.
  withoutThrow.options.assertions = lib.mkOption {
    apply = map (it: {
      inherit (it) message;
      assertion = true;
      failed = !it.assertion;
    });
  };
  refused =
    system: module: words:
    let
      evaluated = home system [
        module
        withoutThrow
      ];
    in
    lib.any (it: it.failed && lib.hasInfix words it.message) evaluated.config.assertions;
  isInvalid =
    settings: !(builtins.tryEval (partsOf (home linux [ (using settings) ]).config)).success;

  checks = {
    "the module is off by default" = partsOf homes.off == "";
    "the tools come without lending" = partsOf homes.tools == "hatrack kubectl";
    "a Mac sends jobs" = partsOf homes.mac == ofSender;
    "a lender has its service" =
      partsOf homes.lender
      == "${ofSender} ${units}/default.target.wants/hatrack-lend.service ${units}/hatrack-lend.service";
    "the service starts the program" = lib.elem "ExecStart=${lib.getExe lending.package} serve" (
      lib.splitString "\n" lending.lender.unit
    );
    "lend.toml has the server and the settings" =
      lending.settings == {
        server = "nats://control-1.tailnet.internal:4223";
        lender.watchdog = "1s";
      };
    "a lender on a Mac is refused" = refused mac lender "needs Linux";
    "a lender without a server is refused" = refused linux (using {
      lending.lender.enable = true;
    }) "server is not set";
    "settings without a server are refused" = refused linux (using {
      lending.settings.lender.watchdog = "1s";
    }) "server is not set";
    "two kubeconfigs are refused" = refused linux (using { kubeconfig = "/a:/b"; }) "has a colon";
    "a kubeconfig in the store is refused" = isInvalid { kubeconfig = ./home.nix; };
    "a server with a password is refused" = isInvalid { lending.server = "nats://a:b@queue:4223"; };
  };
in
{
  inherit checks;
  login = homes.tools.home.sessionVariablesExtra;
}
