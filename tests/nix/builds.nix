# The texts of clusters in which one control plane enables builds.
self:
let
  inherit (self.inputs.nixpkgs) lib;

  host = class: address: settings: {
    inherit class;
    system = "x86_64-linux";
    modules = [
      { hatrack = settings; }
      { hatrack.host.address = address; }
    ];
  };
  common = {
    hatrack.cluster.founder = "first";
    hatrack.k3s.tokenFile = "/run/token";
    system.stateVersion = "26.05";
  };
  cluster =
    hosts:
    lib.mapAttrs (_: host: host.config) (
      self.lib.mkCluster {
        inherit hosts;
        modules = [ common ];
      }
    );

  withS3 = cluster {
    first = host "control-plane" "10.0.0.1" {
      society.builds = {
        enable = true;
        s3 = {
          bucket = "images";
          credentialsFile = "/run/secrets/s3";
          endpoint = "http://10.0.0.9:3900";
        };
      };
    };
    second = host "control-plane" "10.0.0.2" { };
    worker = host "worker" "10.0.0.3" { };
    phones = host "phone-orchestrator" "10.0.0.4" { monitoring.enable = true; };
  };
  withLonghorn = cluster {
    first = host "control-plane" "fd00::1" {
      longhorn.enable = true;
      society.builds.enable = true;
    };
    argocd = host "control-plane" "fd00::2" {
      argocd.enable = true;
      monitoring.enable = true;
    };
  };

  linesWith = part: text: lib.filter (lib.hasInfix part) (lib.splitString "\n" text);
  # What a host has of builds.
  partsOf =
    config:
    lib.filter (name: config.systemd.units ? ${name}) [
      "hatrack-builds.service"
      "hatrack-dra.service"
      "hatrack-registry-metrics.socket"
    ]
    ++ map (image: image.imageName) config.services.k3s.images
    ++ lib.attrNames config.systemd.tmpfiles.settings."10-hatrack-builds" or { }
    ++ lib.mapAttrsToList (address: names: "${address} ${toString names}") (
      lib.filterAttrs (_: lib.any (lib.hasPrefix "registry.")) config.networking.hosts
    )
    ++ linesWith "9475" config.networking.firewall.extraCommands
    ++ lib.concatMap (job: map (target: "scrapes ${target}") (lib.head job.static_configs).targets) (
      lib.filter (job: job.job_name == "hatrack-registry") config.services.prometheus.scrapeConfigs
    );
  unit = name: config: config.systemd.units.${name}.text;
  isSetting = line: builtins.match ".*(ADDRESS|Credential|S3|SIZE|STORAGE).*" line != null;
  linesOf = config: lib.splitString "\n" (unit "hatrack-builds.service" config);
  settingsOf = config: lib.concatLines (lib.filter isSetting (linesOf config));
in
lib.mapAttrs' (name: lib.nameValuePair "builds/${name}") {
  "hatrack-builds.service" = unit "hatrack-builds.service" withS3.first;
  "hatrack-registry-metrics.service" = unit "hatrack-registry-metrics.service" withS3.first;
  "parts-with-longhorn.json" = builtins.toJSON (lib.mapAttrs (_: partsOf) withLonghorn);
  "parts-with-s3.json" = builtins.toJSON (lib.mapAttrs (_: partsOf) withS3);
  "settings-of-another-server.txt" = settingsOf withS3.second;
  "settings-with-longhorn.txt" = settingsOf withLonghorn.first;
}
