# The optional components of this host's cluster. One host with the option is enough, because a pod can come to each member of Kubernetes.
{ config, lib }:
let
  hosts = lib.attrValues config.hatrack.cluster.hosts;
in
rec {
  hasRuns = config.hatrack.society.runs.enable || lib.any (host: host.enablesRuns or false) hosts;

  # The different settings of the hosts that enable builds. More than one fails an assertion.
  allBuilds = lib.unique (
    lib.remove null ([ config.hatrack.society.builds.shared ] ++ lib.catAttrs "builds" hosts)
  );
  hasBuilds = allBuilds != [ ];
  builds = lib.head allBuilds;
}
