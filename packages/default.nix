# The overlay with the packages of hatrack.
final: _prev: {
  # Internal. As an attribute it is evaluated once for all programs.
  hatrackSelections = final.callPackage ./cargo { };

  hatrack-agent = final.callPackage ./workspace.nix {
    crate = "hatrack-agent";
    description = "Discovers the hardware of a machine and registers it in the cluster";
  };

  hatrack-dra = final.callPackage ./workspace.nix {
    crate = "hatrack-dra";
    description = "Kubelet plugin that gives the container of a run the devices of its hat";
  };

  hatrack-entrypoint = final.callPackage ./entrypoint.nix { };

  hatrack-keeper = final.callPackage ./workspace.nix {
    crate = "hatrack-keeper";
    description = "Repairs machines from outside Kubernetes, by signed orders";
  };

  hatrack-lend = final.callPackage ./workspace.nix {
    crate = "hatrack-lend";
    description = "Runs the jobs of a cluster on idle computers";
    forMac = true;
  };

  hatrack-notify = final.callPackage ./workspace.nix {
    crate = "hatrack-notify";
    description = "Relays the alerts of Alertmanager to ntfy and SMS";
  };

  hatrack-operator = final.callPackage ./workspace.nix {
    crate = "hatrack-operator";
    description = "Schedules hats on the machines of a cluster";
    # For the sandbox.
    forMac = true;
  };

  hatrack = final.callPackage ./workspace.nix {
    crate = "hatrack";
    description = "Command line of hatrack: shows the machines of a cluster and manages hats";
    forMac = true;
    selfDescribing = true;
  };

  hatrack-fleet = final.callPackage ./workspace.nix {
    crate = "hatrack-fleet";
    description = "Updates, network installation and power for the hosts of a hatrack flake";
  };

  hatrack-operator-image = final.callPackage ./image.nix { program = final.hatrack-operator; };

  # With a shell, for agents that are scripts. The store gives the entry point to the runs of its node, and ssh leads runs to phones.
  hatrack-image = final.callPackage ./image.nix {
    program = final.hatrack;
    tools = [
      final.busybox
      final.hatrack-entrypoint
      final.openssh
    ];
  };

  hatrack-backup = final.callPackage ./datastore.nix {
    command = "backup";
    description = "Saves the etcd of a cluster, encrypted for its owners";
  };

  hatrack-restore = final.callPackage ./datastore.nix {
    command = "restore";
    description = "Brings the servers of a cluster back to a snapshot of etcd";
  };

  hatrack-close-streams = final.callPackage ./datastore.nix {
    command = "close-streams";
    description = "Closes the open streams of a cluster, by restarting k3s";
  };

  hatrack-add = final.callPackage ./add.nix { };
  hatrack-init = final.callPackage ./init.nix { };
  hatrack-install = final.callPackage ./install.nix { };
  hatrack-mesh = final.callPackage ./mesh.nix { };
  hatrack-new = final.callPackage ./new.nix { };
  hatrack-sandbox = final.callPackage ./sandbox.nix { };
}
