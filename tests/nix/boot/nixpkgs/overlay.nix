# Replaces the packages that are neither a package of Debian nor a compiled program.
{ anywhere }:
final: previous: {
  # Another set of packages, for C programs that need no loader.
  pkgsStatic = final;
  # Of the sources of the C library one file is read: names of variables that its loader ignores in programs with more rights.
  srcOnly =
    _:
    final.stdenv.mkDerivation {
      name = "glibc-source";
      dontUnpack = true;
      buildPhase = ''
        mkdir -p sysdeps/generic
        echo '#define UNSECURE_ENVVARS "LD_LIBRARY_PATH\0" "LD_PRELOAD\0"' >sysdeps/generic/unsecvars.h
      '';
    };
  shellcheck-minimal = final.stdenv.standIn "shellcheck" // {
    compiler.bootstrapAvailable = true;
    meta.mainProgram = "shellcheck";
  };
  shellcheck = final.shellcheck-minimal;
  # As pkgs.formats.yaml calls it.
  remarshal = final.writeScriptBin "json2yaml" ''
    #!/usr/bin/python3
    import json, sys, yaml
    _, _, key, source, target = sys.argv
    with open(target, "w") as output:
        yaml.safe_dump(json.load(open(source))[key], output)
  '';
  remarshal_0_17 = final.remarshal;
  # It copies the targets of links. Those in /usr come from a disk (mount-usr).
  makeInitrdNGTool = final.writeShellScriptBin "make-initrd-ng" ''
    ${previous.makeInitrdNGTool}/bin/make-initrd-ng "$@" && rm -r "$2"/usr/*
  '';
  # With the control plane of the tests in place of its own.
  k3s =
    final.writeShellScriptBin "k3s" ''
      export PATH=${
        final.lib.makeBinPath [
          (final.stdenv.standIn "kube-apiserver")
          (final.stdenv.standIn "kube-controller-manager")
          final.kubectl
        ]
      }:/usr/bin:/usr/sbin
      VERSION=${previous.k3s.version}
      DATASTORE=${./k3s-datastore}
      OBJECTS=${./k3s.yaml}
      SERVERS=${./k3s-servers}
      ${builtins.readFile ./k3s}''
    // {
      inherit (previous.k3s) version;
    };
  # No container runs. An image has only its id, which the runtime claims to know.
  hatrack-image = final.runCommand "image.tar.gz" { } ''
    echo '[{"Config": "0.json", "RepoTags": ["localhost/stand-in:0"]}]' >manifest.json
    tar --create --gzip --file $out manifest.json
  '';
  hatrack-operator-image = final.hatrack-image.overrideAttrs { name = "operator-image.tar.gz"; };
  cri-tools = final.writeShellScriptBin "crictl" ''echo '"sha256:0"' '';
  mypy = final.writeShellScriptBin "mypy" "";
  nvidia-container-toolkit = final.emptyDirectory;
  kmod-blacklist-ubuntu = final.writeTextDir "modprobe.conf" "";
  kmod-debian-aliases = final.emptyFile;
  # The recipe of nixpkgs, with the sources of a checkout.
  nixos-anywhere = previous.nixos-anywhere.overrideAttrs {
    src = "${anywhere}";
  };
}
