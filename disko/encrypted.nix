# A LUKS partition that the machine's TPM unlocks. Without that TPM, the machine asks for the passphrase.
#
# nixos-anywhere copies the passphrase to /tmp/disk.key (--disk-encryption-keys). A layout must list the partition in
# hatrack.tpm.disks: the installed system then binds its key to the state of Secure Boot (modules/host/tpm.nix).
{
  # Name of the unlocked device in /dev/mapper.
  name,
  content,
  # Unlock it in the initrd. If false, the layout adds it to /etc/crypttab.
  early ? true,
  # Further options for the crypttab of the initrd.
  options ? [ ],
}:
{
  type = "luks";
  inherit name content;
  passwordFile = "/tmp/disk.key";
  initrdUnlock = early;
  settings = {
    allowDiscards = true;
    crypttabExtraOpts = [ "tpm2-device=auto" ] ++ options;
  };
  # This key is for the first boot. It depends on no PCR, because the PCRs of the installer are those of the system that started it.
  # disko strips the newline at the end of the passphrase, and so must this. `set +x` keeps the passphrase out of disko's output.
  postCreateHook = ''
    if [ -e /dev/tpmrm0 ]; then
      (
        set +x
        PASSWORD=$(cat /tmp/disk.key) systemd-cryptenroll --tpm2-device=auto --tpm2-pcrs= "$device"
      )
    fi
  '';
}
