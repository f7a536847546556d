# The module for Home Manager: the tools of a person, and lending.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  inherit (lib) mkOption types;
  cfg = config.programs.hatrack;
  inherit (cfg) lending;
  toml = pkgs.formats.toml { };

  packages = pkgs.extend (import ../../packages);
  packageOption =
    name:
    mkOption {
      type = types.package;
      default = packages.${name};
      defaultText = lib.literalMD "built with your nixpkgs, which must be 26.05 or newer";
      description = "The package of `${name}`.";
    };

  hasQueue = lending.server != null;
  settings = toml.generate "lend.toml" lending.settings;

  # systemd takes the name of a unit from the last target of its links.
  unit = "${pkgs.writeTextDir "hatrack-lend.service" lending.lender.unit}/hatrack-lend.service";
  template = builtins.readFile ../../crates/lend/hatrack-lend.service;
in
{
  _class = "homeManager";

  options.programs.hatrack = {
    enable = lib.mkEnableOption "`hatrack` and kubectl, with their completions";

    package = packageOption "hatrack";

    kubeconfig = mkOption {
      type = types.nullOr (import ../../lib/secret-path.nix { inherit lib; });
      default = null;
      example = "/home/ada/.kube/ada.kubeconfig";
      description = ''
        The file from `hatrack person add --write-kubeconfig`. Each login adds it to `KUBECONFIG`, after your own
        kubeconfig.
      '';
    };

    lending = {
      server = mkOption {
        type = types.nullOr (
          types.strMatching "nats://[-.A-Za-z0-9]+:[0-9]{1,5}"
          // {
            description = "nats://HOST:PORT";
          }
        );
        default = null;
        example = "nats://control-1.tailnet.internal:4223";
        description = "Address of the queue of {option}`hatrack.lending`. With it, `hatrack-lend` is installed.";
      };

      package = packageOption "hatrack-lend";

      settings = mkOption {
        type = types.submodule { freeformType = toml.type; };
        default = { };
        description = "Further keys of `~/.config/hatrack/lend.toml`. Every user can read them in the Nix store.";
      };

      lender.enable = lib.mkEnableOption "the service that runs jobs on this Linux computer, after `hatrack-lend on`";

      lender.unit = mkOption {
        type = types.str;
        readOnly = true;
        internal = true;
        description = "Text of the service.";
        default = ''
          ${lib.replaceStrings [ "@program@" ] [ (lib.getExe lending.package) ] template}
          [Unit]
          X-Restart-Triggers=${settings}
        '';
      };
    };
  };

  config = lib.mkIf cfg.enable {
    assertions = [
      {
        assertion = !lib.hasInfix ":" (toString cfg.kubeconfig);
        message = "programs.hatrack.kubeconfig has a colon, which separates the files in KUBECONFIG: name one file without a colon.";
      }
      {
        assertion = lending.lender.enable -> pkgs.stdenv.hostPlatform.isLinux;
        message = "programs.hatrack.lending.lender.enable needs Linux: remove it. `hatrack-lend run` works without it.";
      }
      {
        assertion = lending.lender.enable || lending.settings != { } -> hasQueue;
        message = "programs.hatrack.lending.server is not set: set it to the address of the queue, nats://HOST:4223.";
      }
    ];

    home.packages = [
      cfg.package
      # Another package of the user may have a kubectl too.
      (lib.lowPrio pkgs.kubectl)
    ]
    ++ lib.optional hasQueue lending.package;

    # Only files that exist, because `hatrack` refuses a missing one. The first file with a current context selects it.
    home.sessionVariablesExtra = lib.mkIf (cfg.kubeconfig != null) ''
      if [ -f ${lib.escapeShellArg cfg.kubeconfig} ]; then
        if [ -z "''${KUBECONFIG-}" ] && [ -f "$HOME/.kube/config" ]; then
          export KUBECONFIG="$HOME/.kube/config"
        fi
        export KUBECONFIG="''${KUBECONFIG-}''${KUBECONFIG:+:}"${lib.escapeShellArg cfg.kubeconfig}
      fi
    '';

    programs.hatrack.lending.settings = lib.mkIf hasQueue { inherit (lending) server; };
    # The program does not read XDG_CONFIG_HOME.
    home.file.".config/hatrack/lend.toml" = lib.mkIf hasQueue { source = settings; };

    xdg.configFile = lib.mkIf lending.lender.enable {
      "systemd/user/hatrack-lend.service".source = unit;
      "systemd/user/default.target.wants/hatrack-lend.service".source = unit;
    };
  };
}
