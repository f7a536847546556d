# The generated texts of the hosts, with one attribute for each file in texts/. write-texts shortens the store paths.
self:
let
  inherit (self.inputs.nixpkgs) lib;
  hosts = lib.mapAttrs (_: host: host.config) self.nixosConfigurations;

  unit = name: { "${name}" = config: config.systemd.units.${name}.text; };
  ours = import ./ours.nix { inherit lib; };
  json = value: builtins.toJSON value;

  # Only our own rules: NixOS adds others to this option.
  rules =
    config:
    lib.concatLines (
      lib.filter (lib.hasInfix "GROUP=") (lib.splitString "\n" config.services.udev.extraRules)
    );

  # The list of initrd modules depends on the release of NixOS.
  installation =
    config:
    json (
      config.hatrack.installation
      // {
        initrdModules = lib.elem "ahci" config.hatrack.installation.initrdModules;
      }
    );

  mounts =
    config:
    json (
      lib.mapAttrs (_: mount: { inherit (mount) device fsType options; }) (
        lib.filterAttrs (_: mount: mount.fsType != "none") config.fileSystems
      )
    );

  k3s =
    config:
    let
      inherit (config.services) k3s;
    in
    lib.concatLines (
      [
        k3s.role
        "clusterInit=${lib.boolToString k3s.clusterInit}"
        "server=${k3s.serverAddr}"
      ]
      ++ lib.splitString " " k3s.extraFlags
    );

  wanted = {
    control-1 = {
      "k3s.txt" = k3s;
      "manifests.json" =
        config:
        json (
          lib.mapAttrs (_: manifest: manifest.content) (
            # Without the health checks, which are files of k8s/apps and have their own tests.
            lib.recursiveUpdate config.services.k3s.manifests {
              argocd.content.spec.valuesContent = "configs.cm of k8s/apps/health";
            }
          )
        );
      "mounts.json" = mounts;
      "installation.json" = installation;
      "agent.json" = config: json config.hatrack.agent.settings;
      "operator.json" = config: json config.hatrack.operator.settings;
    }
    // unit "hatrack-prune-manifests.service"
    // unit "hatrack-k3s-renewal.service"
    // unit "hatrack-k3s-renewal.timer"
    // unit "hatrack-operator.service"
    // unit "hatrack-operator-access.service"
    // unit "hatrack-operator-access.timer";
    gpu-1 = {
      "k3s.txt" = k3s;
      "mounts.json" = mounts;
      "agent.json" = config: json config.hatrack.agent.settings;
      "polkit.js" =
        _: lib.concatLines (ours self.nixosConfigurations.gpu-1.options.security.polkit.extraConfig);
      "hat@.target" = config: config.systemd.units."hat@.target".text;
    }
    // {
      "longhorn-preflight.sh" = config: config.system.build.longhornPreflight.text;
      "mig-monitor.sh" = config: config.system.build.migMonitor.text;
    }
    // unit "hatrack-agent.service"
    // unit "hatrack-mig-monitor.service"
    // unit "hatrack-enroll.service"
    // unit "hatrack-enroll.timer"
    // {
      "tmpfiles.conf" =
        config:
        lib.concatLines (lib.filter (lib.hasInfix "/var/lib/hatrack") config.systemd.tmpfiles.rules);
    }
    // unit "hatrack-longhorn-preflight.service";
    phones-1 = {
      "agent.json" = config: json config.hatrack.agent.settings;
      "hatrack.rules" = rules;
      "installation.json" = installation;
    }
    // unit "adb.service"
    // unit "hatrack-agent.service";
    pi-1 = {
      "agent.json" = config: json config.hatrack.agent.settings;
      "hatrack.rules" = rules;
      "installation.json" = installation;
      "config.txt" = config: config.hardware.raspberry-pi.configtxt.file.text;
      "firmware.json" =
        config:
        json {
          inherit (config.hardware.raspberry-pi.firmware) enable path;
          uboot = config.hardware.raspberry-pi.firmware.uboot.enable;
          mount = config.fileSystems."/boot/firmware".options;
          megabytes = config.sdImage.firmwareSize;
        };
    };
  };

  machine = import ./machine.nix self;
  machines =
    lib.mapAttrs' (
      name: host: lib.nameValuePair "${name}/machine.json" (json (machine host))
    ) self.nixosConfigurations
    // {
      "apart/machine.json" = json (machine apart);
      "apart/hatrack.rules" = rules apart.config;
      "apart/k3s-of-a-joining-server.txt" = k3s joiningServer.config;
      "apart/kernel-of-a-pi.json" = json (machine piOfKubernetes).kernel;
      "apart/ip-tables-by-kernel.json" = json (
        lib.genAttrs [ "6.16.12" "6.18.1" ] (
          version: lib.elem "ip_tables" (withKernel version).config.boot.kernelModules
        )
      );
    };
  piOfKubernetes = self.lib.mkHost {
    name = "pi";
    class = "pi-ai-hat";
    system = "aarch64-linux";
    modules = [
      {
        hatrack.k3s.enable = true;
        system.stateVersion = "26.05";
      }
    ];
  };
  joiningServer = self.lib.mkHost {
    name = "control-2";
    class = "control-plane";
    system = "x86_64-linux";
    modules = [
      {
        hatrack = {
          cluster.founder = "control-1";
          host.address = "fd00::2";
          k3s = {
            founderAddress = "cluster.example.org";
            tlsNames = [ "10.0.0.2" ];
          };
        };
        system.stateVersion = "26.05";
      }
    ];
  };
  withKernel =
    version:
    self.nixosConfigurations.control-1.extendModules {
      modules = [
        (
          { pkgs, ... }:
          {
            boot.kernelPackages = lib.mkForce (
              pkgs.linuxPackages.extend (
                _: previous:
                let
                  # NixOS calls `override` of the kernel.
                  kernel = previous.kernel // {
                    inherit version;
                    override = _: kernel;
                  };
                in
                {
                  inherit kernel;
                }
              )
            );
          }
        )
      ];
    };
  # A host with settings that no host of the example has.
  apart = self.lib.mkHost {
    name = "apart";
    class = "gpu-worker";
    system = "x86_64-linux";
    modules = [
      {
        hatrack = {
          agent.metricsFor = [
            "10.0.0.20"
            "fd00::/64"
          ];
          coral.pcie = true;
          gpu.driver = "nvidia-closed";
          hailo = {
            generation = "8";
            driver = _: self.inputs.nixpkgs.legacyPackages.x86_64-linux.hello // { version = "4.23.0"; };
            firmware = self.inputs.nixpkgs.legacyPackages.x86_64-linux.hello;
          };
          host.address = "10.0.0.9";
          usb = {
            enable = true;
            switchedHubs = [ "2109:2817" ];
          };
          zfs = {
            enable = true;
            arcMax = 4294967296;
          };
        };
        networking.hostId = "7d1f93c4";
        system.stateVersion = "26.05";
      }
    ];
  };

  texts = lib.concatMapAttrs (
    host: files:
    lib.mapAttrs' (file: text: lib.nameValuePair "${host}/${file}" (text hosts.${host})) files
  ) wanted;

  # A script of disko as the installer runs it, without the PATH of its tools.
  script = text: "#!/usr/bin/env bash\n${text}";
  diskFiles =
    { config, ... }:
    let
      inherit (config.disko.devices) _create _mount;
    in
    {
      "format.sh" = script _create;
      "mount.sh" = script _mount;
      "mounts.json" = mounts config;
    }
    // lib.optionalAttrs (config.system.build ? copyEsp) {
      "check-esps.sh" = config.system.build.checkEsps.text;
      "copy-esp.sh" = config.system.build.copyEsp.text;
    }
    // lib.optionalAttrs (config.system.build ? hatrackDisk) {
      "disk.sh" = config.system.build.hatrackDisk.text;
    }
    // lib.optionalAttrs config.hatrack.zfs.enable {
      "initrd-zfs.json" = json {
        inherit (config.boot.initrd.systemd.services.zfs-import-system) requiredBy;
        waitsForLuks = lib.elem "cryptsetup.target" config.boot.initrd.systemd.services.zfs-import-system.after;
      };
    }
    // lib.optionalAttrs (config.boot.initrd.luks.devices != { }) {
      "initrd-luks.json" = json (
        lib.mapAttrs (_: luks: {
          inherit (luks) allowDiscards crypttabExtraOpts device;
        }) config.boot.initrd.luks.devices
      );
    }
    // lib.optionalAttrs (config.environment.etc ? crypttab) {
      crypttab = config.environment.etc.crypttab.text;
    }
    // lib.optionalAttrs (config.hatrack.tpm.disks != [ ]) {
      "tpm.sh" = config.system.build.hatrackTpm.text;
      "hatrack-tpm-enroll.service" = config.systemd.units."hatrack-tpm-enroll.service".text;
    };
  onMachine =
    layout:
    self.lib.mkHost {
      name = "layout";
      class = "worker";
      system = "x86_64-linux";
      modules = [
        layout
        {
          networking.hostId = "7d1f93c4";
          system.stateVersion = "26.05";
        }
      ];
    };
  layouts = lib.concatMapAttrs (
    name: layout:
    lib.mapAttrs' (file: text: lib.nameValuePair "disks/${name}/${file}" text) (
      diskFiles (onMachine layout)
    )
  ) (import ./layouts.nix { inherit (self.lib) disks; });

  # A control plane without Argo CD: the manifests that k3s applies, in its order, and those that are created once.
  alone = self.lib.mkHost {
    name = "alone";
    class = "control-plane";
    system = "x86_64-linux";
  };
  applied = alone.config.services.k3s.manifests;
  withAgents = alone.extendModules { modules = [ { hatrack.society.agents.enable = true; } ]; };
  withCilium = alone.extendModules { modules = [ { hatrack.cilium.enable = true; } ]; };
  society = {
    "society/manifests-of-agents.txt" = lib.concatLines (
      lib.subtractLists (lib.attrNames applied) (lib.attrNames withAgents.config.services.k3s.manifests)
    );
    "society/manifests.txt" = lib.concatMapStrings (
      name:
      let
        inherit (applied.${name}) source;
      in
      "${name}: ${source.name or (baseNameOf (toString source))}\n"
    ) (lib.attrNames applied);
    "society/policy.sh" =
      alone.config.systemd.services.hatrack-first-hats.environment.POLICY.buildCommand;
    "society/hatrack-first-hats.service" = alone.config.systemd.units."hatrack-first-hats.service".text;
    "society/hatrack-workloads.service" =
      withAgents.config.systemd.units."hatrack-workloads.service".text;
    "society/prune-manifests.sh" = withCilium.config.system.build.pruneManifests.text;
    "society/tmpfiles.conf" = lib.concatLines (
      lib.filter (lib.hasInfix "/k3s/server/manifests/hatrack-") alone.config.systemd.tmpfiles.rules
    );
  };

  updater = self.nixosConfigurations.control-1.extendModules {
    modules = lib.singleton {
      hatrack.updates = {
        enable = true;
        flake = "https://example.org/cluster.git";
        signers = [ "ssh-ed25519 AAAA ada@desk" ];
        arguments = [ "--at-once=4" ];
      };
    };
  };
  fleet = {
    "fleet/hosts.json" = json (lib.mapAttrs (_: config: config.hatrack.fleet) hosts);
  }
  // lib.listToAttrs (
    map (name: lib.nameValuePair "fleet/${name}" updater.config.systemd.units.${name}.text) [
      "hatrack-trial.service"
      "hatrack-update-resume.timer"
      "hatrack-update.service"
      "hatrack-update.timer"
    ]
  );

  withDeployKey = alone.extendModules {
    modules = lib.singleton {
      hatrack.argocd = {
        enable = true;
        repository = "git@example.org:cluster.git";
        deployKey.enable = true;
        deployKey.file = "/run/deploy-key";
      };
    };
  };
  argocd."argocd/hatrack-argocd-key.service" =
    withDeployKey.config.systemd.units."hatrack-argocd-key.service".text;

  withTunnel = self.nixosConfigurations.phones-1.extendModules {
    modules = [
      {
        hatrack.adb.phones = [
          "10.0.0.7"
          "[fd00::8]:5556"
        ];
        hatrack.tunnel.enable = true;
      }
    ];
  };
  tunnel = {
    "tunnel/agent.json" = json withTunnel.config.hatrack.agent.settings;
    "tunnel/hatrack-tunnel-keys" = withTunnel.config.environment.etc."ssh/hatrack-tunnel-keys".text;
    # What follows the last Match, so that a setting behind the block would show.
    "tunnel/sshd.conf" =
      "Match " + lib.last (lib.splitString "\nMatch " withTunnel.config.services.openssh.extraConfig);
  };

  withRuns =
    host: (host.extendModules { modules = [ { hatrack.society.runs.enable = true; } ]; }).config;
  runner = withRuns self.nixosConfigurations.gpu-1;
  runs = {
    "runs/agent.json" = json runner.hatrack.agent.settings;
    "runs/doctor.json" = json (builtins.fromJSON runner.environment.etc."hatrack/doctor.json".text);
    "runs/hatrack-dra.service" = runner.systemd.units."hatrack-dra.service".text;
    "runs/hatrack-runs.service" = (withRuns alone).systemd.units."hatrack-runs.service".text;
    "runs/nvidia.json" = json {
      inherit (runner.hardware.nvidia-container-toolkit) device-name-strategy;
      inherit (runner.systemd.services.nvidia-container-toolkit-cdi-generator.serviceConfig)
        EnvironmentFile
        RemainAfterExit
        Restart
        RuntimeDirectory
        ;
      inherit (runner.systemd.paths.nvidia-container-toolkit-cdi-generator.pathConfig) PathChanged;
    };
  };

  nodes = lib.mapAttrs' (name: text: lib.nameValuePair "nodes/${name}.yaml" text) (
    self.lib.clusterNodes self.nixosConfigurations
  );
in
texts
// machines
// layouts
// society
// fleet
// argocd
// tunnel
// runs
// nodes
// import ./builds.nix self
// import ./computers.nix self
// import ./monitoring.nix self
// import ./peers.nix self
// import ./repair.nix self
