# firstaid, a persona without a model, with the operation and the rule that it needs to bring back a hung k3s.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  inherit (config.hatrack) agent host k3s;
  script = pkgs.writeShellApplication {
    name = "hatrack-firstaid";
    text = builtins.readFile ./firstaid.sh;
  };
in
{
  _class = "nixos";

  options.hatrack.firstaid.enable = lib.mkEnableOption "the persona that has k3s restarted when its API server has been away for 5 minutes";

  config = lib.mkIf config.hatrack.firstaid.enable {
    assertions = [
      {
        assertion = agent.enable && k3s.enable && k3s.role == "server";
        message = "hatrack.firstaid.enable is set on ${host.name}, which lacks the API server or the agent that watches it: set it on a control plane.";
      }
    ];

    hatrack = {
      personas.firstaid = {
        command = [ (lib.getExe script) ];
        wake = lib.mkDefault "2m";
        wakeFor = [ "api-away" ];
        # A run costs nothing, and the machine limits the restarts.
        runsPerDay = lib.mkDefault 720;
      };
      ops = {
        operations.restart = {
          enable = true;
          arguments = [ "k3s.service" ];
        };
        keeper = {
          enable = true;
          policy.auto-sign = [
            {
              name = "firstaid";
              scopes = [ "restart:k3s.service" ];
              from = [ "persona:firstaid" ];
              while = "api-away";
            }
          ];
        };
      };
    };
  };
}
