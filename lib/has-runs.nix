# Whether the cluster of this host has runs. One host with the option is enough, because a run can come to each member of Kubernetes.
{ lib }:
config:
config.hatrack.society.runs.enable
|| lib.any (host: host.enablesRuns or false) (lib.attrValues config.hatrack.cluster.hosts)
