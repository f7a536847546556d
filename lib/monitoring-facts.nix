# What the hosts of a cluster know of each other for monitoring.
config:
let
  inherit (config.hatrack)
    agent
    monitoring
    operator
    ops
    ;
in
{
  monitors = monitoring.enable;
  collectsFlows = monitoring.flows;
  collectsLogs = monitoring.logs;
  # By program.
  listens = {
    agent = if agent.enable then agent.settings.listen else null;
    apply = if ops.enable then ops.settings.apply.listen else null;
    operator = if operator.enable then operator.settings.listen else null;
  };
}
