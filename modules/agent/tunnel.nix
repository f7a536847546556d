# The way from other computers to the phones of a hat: a user of sshd whose only command is the agent's gate.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  inherit (config.services) openssh;
  cfg = config.hatrack.tunnel;
  name = config.networking.hostName;

  hostKey = lib.findFirst (key: key.type == "ed25519") null openssh.hostKeys;
  keys = "ssh/hatrack-tunnel-keys";
in
{
  _class = "nixos";

  options.hatrack.tunnel = {
    enable = lib.mkEnableOption "ssh logins for the wearers of hats with `tunnel`, which lead only to their phones";

    address = lib.mkOption {
      type = lib.types.strMatching "[A-Za-z0-9:][-A-Za-z0-9.:]*";
      default = lib.defaultTo config.hatrack.host.name config.hatrack.host.address;
      defaultText = lib.literalMD "{option}`hatrack.host.address`, or else the name of the host";
      example = "phones-1.example.org";
      description = "Host name or IP address at which wearers reach this machine.";
    };
  };

  config = lib.mkIf cfg.enable {
    assertions = [
      {
        assertion = config.hatrack.agent.enable && config.hatrack.adb.enable;
        message = "hatrack.tunnel.enable of ${name} leads to the phones of its adb server: set hatrack.adb.enable and hatrack.agent.enable, or remove it.";
      }
      {
        assertion = openssh.enable && openssh.ports != [ ] && hostKey != null;
        message = "hatrack.tunnel.enable of ${name} needs sshd with a port and an Ed25519 host key: see services.openssh.enable, ports and hostKeys.";
      }
      {
        assertion = lib.elem "hatrack-gate" (
          lib.defaultTo [ "hatrack-gate" ] (openssh.settings.AllowUsers or null)
        );
        message = "services.openssh.settings.AllowUsers of ${name} keeps the tunnel closed: add hatrack-gate.";
      }
    ];

    # The conditions are inside, because other hosts read the names of the settings, and must not evaluate sshd's options for that.
    hatrack.agent.settings.tunnel = {
      inherit (cfg) address;
      port = lib.mkIf (openssh.ports != [ ]) (lib.head openssh.ports);
      host-key = lib.mkIf (hostKey != null) "${hostKey.path}.pub";
    };
    systemd.services.hatrack-agent.after = [ "sshd-keygen.service" ];

    users.users.hatrack-gate = {
      isSystemUser = true;
      # For the files of the hats.
      group = "hatrack";
      description = "hatrack tunnel";
      # sshd starts a forced command with the shell of its user.
      shell = pkgs.runtimeShell;
    };

    # With a mode, it is a copy. sshd refuses a program in the store, which a group may write to.
    environment.etc.${keys} = {
      mode = "0555";
      text = ''
        #!${pkgs.runtimeShell}
        exec ${lib.getExe config.hatrack.agent.package} "$@"
      '';
    };

    # Last, because a Match block has no end.
    services.openssh.extraConfig = lib.mkOrder 2000 (
      lib.replaceStrings [ "/usr/bin/hatrack-agent" ] [ "/etc/${keys}" ] (builtins.readFile ./tunnel.conf)
    );
  };
}
