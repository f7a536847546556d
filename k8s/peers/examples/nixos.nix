# Makes a NixOS module of the example `hat`. `programs` is a function from `pkgs` to the packages on the PATH of its service.
hat: programs:
{
  config,
  lib,
  pkgs,
  ...
}:
let
  folder = ./. + "/${hat}";
  socket = builtins.readFile (folder + "/lent-proxy@${hat}.socket");
  path = programs pkgs ++ [
    pkgs.bashInteractive
    pkgs.coreutils
    pkgs.curl
  ];

  sandbox = {
    # With a key, it is imported once for all examples.
    key = toString ./sandbox;
    systemd.units = lib.mapAttrs (name: _: {
      text = lib.replaceStrings [ "/usr/lib/systemd" ] [ "${config.systemd.package}/lib/systemd" ] (
        builtins.readFile (./sandbox + "/${name}")
      );
    }) (builtins.readDir ./sandbox);
  };
in
{
  imports = [ sandbox ];

  hatrack.peers.servicePorts = map lib.toInt (builtins.match ".*ListenStream=([0-9]+).*" socket);

  users.users."lent-${hat}" = {
    isSystemUser = true;
    group = "lent-${hat}";
  };
  users.groups."lent-${hat}" = { };

  systemd.units."lent-proxy@${hat}.socket" = {
    wantedBy = [ "hat@${hat}.target" ];
    text = ''
      ${socket}
      [Socket]
      # The firewall admits only the control planes.
      IPAddressAllow=any
    '';
  };
  systemd.units."lent@${hat}.service" = {
    overrideStrategy = "asDropin";
    text = ''
      ${builtins.readFile (folder + "/lent@${hat}.service.d/command.conf")}
      Environment=PATH=${lib.makeBinPath path}
      # A restart would delete the borrower's files.
      X-RestartIfChanged=false
    '';
  };
}
