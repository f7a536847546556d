# LUKS disks that the machine's TPM unlocks.
#
# The installer starts by kexec from the previous system, and keeps its PCR 7. This value differs from that of the installed system if
# the previous one was booted through shim. The installer therefore gives the TPM a key without conditions, and the installed system
# replaces it with one that is bound to its own PCR 7.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  cfg = config.hatrack.tpm;
  hardening = import ../../lib/hardening.nix;

  tpm = pkgs.writeShellApplication {
    name = "hatrack-tpm";
    runtimeInputs = [
      config.systemd.package
      pkgs.cryptsetup
      pkgs.jq
      pkgs.keyutils
    ];
    text = ''
      set -- "$@" ${lib.escapeShellArgs cfg.disks}
      ${builtins.readFile ./tpm.sh}'';
  };
in
{
  _class = "nixos";

  options.hatrack.tpm.disks = lib.mkOption {
    type = lib.types.listOf lib.types.path;
    default = [ ];
    internal = true;
    description = "LUKS partitions that the TPM unlocks. The disk layouts set this.";
  };

  config = lib.mkIf (cfg.disks != [ ]) {
    environment.systemPackages = [ tpm ];
    system.build.hatrackTpm = tpm;

    systemd.services.hatrack-tpm-enroll = {
      description = "Enrollment of the TPM for the encrypted disks";
      wantedBy = [ "multi-user.target" ];
      # `hatrack-tpm suspend` must last until the next boot, and a restart would undo it.
      restartIfChanged = false;
      serviceConfig = hardening // {
        Type = "oneshot";
        RemainAfterExit = true;
        ExecStart = "${lib.getExe tpm} enroll";
        TimeoutStartSec = "10min";

        # The passphrase that was typed at boot is in the keyring of root.
        KeyringMode = "shared";
        CapabilityBoundingSet = [
          # The device of the TPM may belong to another user.
          "CAP_DAC_OVERRIDE"
          # systemd-cryptenroll locks its memory, up to a gigabyte for a passphrase.
          "CAP_IPC_LOCK"
        ];
        DeviceAllow = [
          "block-* rw"
          "/dev/tpmrm0 rw"
        ];
        # For the locks of cryptsetup, which other programs share.
        RuntimeDirectory = "cryptsetup";
        RuntimeDirectoryMode = "0700";
        RuntimeDirectoryPreserve = true;
        # AF_ALG is for the kernel's ciphers.
        RestrictAddressFamilies = [
          "AF_ALG"
          "AF_UNIX"
        ];
        IPAddressDeny = "any";
        PrivateNetwork = true;
        UMask = "0077";
      };
    };
  };
}
