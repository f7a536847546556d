# Settings of all machines of the cluster.
{
  hatrack = {
    cluster.founder = "control-1";

    # An example: nobody has its private key. Put your own public key here.
    base.sshKeys = [
      "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGoPkqLNchn4UV9PdSnrEL56sU9u0eugRJmD12ibYBug owner@example"
    ];

    cilium.enable = true;
    longhorn.enable = true;
    argocd = {
      enable = true;
      # An example. Put your own repository here (docs/argocd.md).
      repository = "https://example.org/cluster.git";
    };
  };
}
