#!/usr/bin/env bash
# Lets the TPM of this machine open its encrypted disks. DISK is a LUKS partition.
#
#   hatrack-tpm enroll DISK...     as long as PCR 7, the state of Secure Boot, has its current value
#   hatrack-tpm suspend DISK...    with any PCR 7, until the next boot enrolls again, and for at most a day
#
# Passphrases are never changed. An old key is only wiped after its replacement exists, except a key of another TPM: after a power cut,
# the next boot continues.
set -euo pipefail

say() { printf '%s\n' "$*" >&2; }

# Whether a person is there to type a passphrase. The unit has no terminal.
is_attended() { [ -t 0 ]; }

# Prints the key slots for the TPM that the installer or this program made. A person made those with a PIN, a signed policy or other PCRs.
slots_of() {
  cryptsetup luksDump --dump-json-metadata "$1" | jq --raw-output '
    [.tokens[]
      | select(.type == "systemd-tpm2" and ."tpm2-pcrs" - [7] == [])
      | select((."tpm2-pin" or .tpm2_pubkey or .tpm2_pcrlock) | not)
      | .keyslots[]] | join(",")'
}

has_tpm_key() {
  cryptsetup luksDump --dump-json-metadata "$1" | jq --exit-status 'any(.tokens[]; .type == "systemd-tpm2")' >/dev/null
}

# add_key DISK PCRS OPTION...: without the two empty options, systemd-cryptenroll adds a pcrlock or a signed policy that it finds on the
# machine. Such a key would count as that of a person, and would not be without conditions in a suspension.
add_key() { systemd-cryptenroll --tpm2-device=auto --tpm2-pcrs="$2" --tpm2-pcrlock= --tpm2-public-key= "${@:3}" "$1"; }

is_passphrase() {
  printf %s "$2" | cryptsetup open --test-passphrase --disable-external-tokens --key-file=- "$1" 2>/dev/null
}

# Sets $passphrase to the passphrase of a disk. It tries those that were typed before, then asks.
find_passphrase() {
  for passphrase in "${typed[@]}"; do
    if is_passphrase "$1" "$passphrase"; then return; fi
  done
  while is_attended; do
    passphrase=$(systemd-ask-password "Passphrase of $1:") || return
    typed+=("$passphrase")
    if is_passphrase "$1" "$passphrase"; then return; fi
    say "this passphrase does not open $1"
  done
  return 1
}

enroll() {
  local slots left
  slots=$(slots_of "$1") || return
  # At boot, a disk without a TPM key stays as it is.
  [ -n "$slots" ] || is_attended || return 0
  # A further key would open the disk without the PIN, or without the PCRs, that a person has chosen.
  if [ -z "$slots" ] && has_tpm_key "$1"; then
    say "$1 has a TPM key of your own, and stays as it is"
    return
  fi
  if [ ! -e /dev/tpmrm0 ]; then
    say "error: this machine has no TPM 2.0, so you must type the passphrase of $1 at each boot"
    say "hint: switch the TPM on in the firmware (fTPM, PTT)"
    return 1
  fi
  if [ -n "$slots" ] && add_key "$1" 7 --unlock-tpm2-device=auto --wipe-slot="$slots"; then return; fi
  if ! find_passphrase "$1"; then
    say "error: the TPM does not open $1, so you must type its passphrase at each boot"
    say "hint: run \`hatrack-tpm enroll\` in a terminal, and type the passphrase"
    return 1
  fi
  PASSWORD=$passphrase add_key "$1" 7 --wipe-slot="$slots" || return
  # systemd-cryptenroll adds no key if there is one for the same PCR 7, even if that belongs to another TPM.
  left=$(slots_of "$1") || return
  if [[ ,$slots, == *,$left,* ]]; then
    systemd-cryptenroll --wipe-slot="$left" "$1" && PASSWORD=$passphrase add_key "$1" 7
  fi
}

suspend() {
  local slots
  slots=$(slots_of "$1") || return
  if [ -z "$slots" ] || ! add_key "$1" '' --unlock-tpm2-device=auto; then
    say "error: the TPM does not open $1, so you must type its passphrase at the next boot"
    say "hint: run \`hatrack-tpm enroll\` in a terminal first"
    return 1
  fi
}

# If the machine is not restarted after all, its disks must not stay open to any system that is started on it.
resume_in_a_day() {
  systemctl stop hatrack-tpm-resume.timer 2>/dev/null || true
  # Without --collect, a failed run would keep the name of the unit, and no further timer could start.
  systemd-run --quiet --collect --unit=hatrack-tpm-resume --on-active=1d systemctl restart hatrack-tpm-enroll.service
}

usage() {
  say "usage: hatrack-tpm enroll | suspend"
  exit 2
}

action=${1-}
[ $# -eq 0 ] || shift
# The kernel keeps a passphrase that was typed at boot for two and a half minutes (systemd-ask-password(1), --keyname=).
mapfile -d '' -t typed < <(keyctl pipe "$(keyctl search @u user cryptsetup 2>/dev/null)" 2>/dev/null)

status=0
for disk; do
  # One disk of a mirror may be missing.
  [ -b "$disk" ] || { say "warning: $disk does not exist" && continue; }
  case $action in
  enroll) enroll "$disk" || status=1 ;;
  suspend) suspend "$disk" || status=1 ;;
  *) usage ;;
  esac
done
if [ "$action" = suspend ]; then
  resume_in_a_day
  [ $status -ne 0 ] || say "the TPM now opens the disks with any PCR 7: restart within a day"
fi
exit $status
