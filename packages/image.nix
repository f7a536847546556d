# A container image with one program as its entry point, under the name that the manifests in k8s/ use.
{
  dockerTools,
  lib,

  program,
  # Further packages in /bin.
  tools ? [ ],
}:
dockerTools.buildLayeredImage {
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
}
