# `nix run .#backup`, `.#restore` or `.#close-streams`, with the programs that it calls.
{
  age,
  bash,
  command,
  coreutils,
  description,
  gnugrep,
  gnused,
  gnutar,
  jq,
  lib,
  makeWrapper,
  nix,
  openssh,
  runCommand,
  shellcheck,
  sops,
}:
let
  script = ./. + "/${command}.sh";
in
runCommand "hatrack-${command}"
  {
    buildInputs = [ bash ];
    nativeBuildInputs = [
      makeWrapper
      shellcheck
    ];
    meta = {
      inherit description;
      license = lib.licenses.asl20;
      mainProgram = "hatrack-${command}";
    };
  }
  ''
    shellcheck ${script} ${./datastore}/*.sh
    install -D -m 755 ${script} $out/libexec/hatrack/${command}.sh
    install -D -m 644 -t $out/libexec/hatrack/datastore ${./datastore}/*.sh
    install -D -m 644 -t $out/libexec/hatrack/install ${./install}/{duration,output}.sh
    patchShebangs --host $out/libexec/hatrack/${command}.sh
    # The user's own ssh comes first, because it supports the user's agents and hardware keys.
    makeWrapper $out/libexec/hatrack/${command}.sh $out/bin/hatrack-${command} \
      --set HATRACK_LIBEXEC $out/libexec/hatrack \
      --prefix PATH : ${
        lib.makeBinPath [
          age
          coreutils
          gnugrep
          gnused
          gnutar
          jq
          nix
          sops
        ]
      } \
      --suffix PATH : ${lib.makeBinPath [ openssh ]}
  ''
