# Returns the programs that a remedy names, although the hosts lack them and it does not say where they come from.
self:
let
  inherit (self.inputs.nixpkgs) lib;

  everywhere = lib.attrNames self.nixosConfigurations;
  # PROGRAM.PACKAGE = the hosts of the example that can need it
  installed = {
    adb.android-tools = [ "phones-1" ];
    curl.curl = everywhere;
    fastboot.android-tools = [ "phones-1" ];
    hatrack.hatrack = everywhere;
    hatrack-agent.hatrack-agent = everywhere;
    kubectl.k3s = [ "control-1" ];
    nvidia-smi.nvidia-x11 = [ "gpu-1" ];
  };
  # What the remedy must say about each other program.
  origins = {
    fwupdmgr = "`services.fwupd.enable`";
    mdadm = "`boot.swraid.enable`";
    xbmgmt = "AMD's XRT";
  };

  packagesOf = lib.mapAttrs (
    _: host: map lib.getName host.config.environment.systemPackages
  ) self.nixosConfigurations;
  lacking =
    program: package: hosts:
    map (host: "${host} lacks ${program}") (
      lib.filter (host: !lib.elem package packagesOf.${host}) hosts
    );

  # The first word of each piece of code that has several.
  programsOf =
    line:
    lib.concatMap (code: lib.defaultTo [ ] (builtins.match "([a-z][-a-z0-9]*) [^=].*" code)) (
      lib.concatLists (lib.filter lib.isList (builtins.split "`([^`]*)`" line))
    );
  unexplained =
    line:
    map (program: "a remedy does not say where ${program} comes from: ${line}") (
      lib.filter (
        program: !(installed ? ${program} || origins ? ${program} && lib.hasInfix origins.${program} line)
      ) (programsOf line)
    );
  entries = lib.filter (lib.hasPrefix "  [\"") (
    lib.concatMap (file: lib.splitString "\n" (builtins.readFile file)) [
      ../../crates/api/conditions.toml
      ../../crates/discover/reasons.toml
    ]
  );
in
lib.flatten (lib.mapAttrsToList (program: lib.mapAttrsToList (lacking program)) installed)
++ lib.concatMap unexplained entries
++ lib.optional (unexplained "Run `lsscsi --long`." == [ ]) "an unknown program is accepted"
++ lib.optional (!lib.elem "hatrack" (lib.concatMap programsOf entries)) "no remedies are found"
