# A container image with one program as its entry point, under the name that the manifests in k8s/ use.
{
  dockerTools,
  jq,
  lib,

  program,
  # Further packages in /bin.
  tools ? [ ],
}:
let
  image = dockerTools.buildLayeredImage {
    name = "localhost/${program.pname}";
    tag = program.version;
    contents = tools ++ [
      dockerTools.caCertificates
      program
    ];
    config = {
      Entrypoint = [ (lib.getExe program) ];
      Env = [ "PATH=/bin" ];
      User = "65532:65532";
    };
  };
in
# dockerTools gives an image only one tag.
image.overrideAttrs {
  nativeBuildInputs = [ jq ];
  buildCommand = "${image.stream} | bash ${./image-alias.sh} >$out";
}
