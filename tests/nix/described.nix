# Checks `lib.readHosts` on the folders that `nix run .#netboot -- --new` writes in crates/fleet/tests, and that it wrote in the releases. Returns the
# mistakes.
self:
let
  inherit (self.inputs.nixpkgs) lib;

  hostsOf =
    folder:
    self.lib.mkCluster {
      hosts = self.lib.readHosts folder // {
        founder = {
          class = "control-plane";
          system = "x86_64-linux";
          modules = [ { hatrack.host.address = "10.99.0.30"; } ];
        };
      };
      modules = lib.singleton {
        hatrack = {
          adb.keyFile = "/run/adb";
          base.sshKeys = [ "ssh-ed25519 AAAA ada@desk" ];
          cluster.founder = "founder";
          k3s.tokenFile = "/run/token";
        };
      };
    };

  faults =
    folder: name: host:
    let
      inherit (host) config;
      machine = lib.importJSON (folder + "/${name}/machine.json");
      messages = lib.catAttrs "message" (lib.filter (it: !it.assertion) config.assertions);
      # A disk that was not chosen is the only error.
      expected = lib.optional (machine.disks == [ "/dev/disk/by-id/REPLACE-ME" ]) true;
    in
    lib.optional (
      builtins.intersectAttrs machine config.hatrack.fleet != machine
    ) "${name} differs from its machine.json"
    ++ lib.optional (
      map (lib.hasInfix "is not filled in") messages != expected
    ) "${name} is refused with ${builtins.toJSON messages}";

  faultsIn =
    folder:
    let
      hosts = hostsOf folder;
    in
    lib.concatMap (name: faults folder name hosts.${name}) (lib.attrNames (builtins.readDir folder));
in
lib.concatMap faultsIn [
  ./described
  ../released/a502d5b/hosts
]
++ lib.optional (
  self.lib.readHosts ../../hosts != { }
) "readHosts reads hosts without a machine.json"
