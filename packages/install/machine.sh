# Looks at the machine, and judges whether it can become the host.
# shellcheck shell=bash disable=SC2034,SC2154 # the parts of install.sh share their variables

# The installer that kexec starts is kept in memory.
readonly LEAST_MEMORY_KB=1500000

look_command() { looks=(ssh "${ssh_options[@]}" "$1" sh -s -- "${disks[@]@Q}"); }

print_look() {
  look_command "$1"
  printf '%q ' "${looks[@]}"
  printf '<%q\n' "$HATRACK_LIBEXEC/look.sh"
}

# look TARGET: puts the facts about the machine into $seen. This changes nothing, so a dry run does it too.
look() {
  [ "$dry_run" = no ] || print_look "$1"
  look_command "$1"
  local status=0
  seen=$(timeout --foreground "$timeout_seconds" "${looks[@]}" <"$HATRACK_LIBEXEC/look.sh") || status=$?
  [ $status != 124 ] ||
    fail "the check of $1 did not end within $timeout_seconds seconds" "a disk or the login may hang: see \`dmesg\` there; $outcome"
  [ $status = 0 ] ||
    fail "cannot check $1 over ssh" "if ssh gives no other reason above, log in once with \`$(as_typed "$1")\`, compare the host key and install your own key there; $outcome"
}

seen_value() { sed -n "s/^$1=//p" <<<"$seen"; }

runs_installer() { [ "$(seen_value installer)" = yes ]; }

# Whether the machine will not be restarted before its disks are erased.
is_last_system() { [ "$restarted" = yes ] || runs_installer; }

# Whether the machine has the hardware id of the host, if that has one. A user who cannot read it is let through: the second check runs as
# root in the installer.
is_the_hardware() { # TARGET
  local id
  id=$(fact hardwareId)
  [ -n "$id" ] || return 0
  [[ $1 = root@* || $(seen_value id) != unreadable* ]] || return 0
  grep --quiet --ignore-case --line-regexp --fixed-strings -e "id=$id" -e "mac=$id" <<<"$seen"
}

# judge_restart TARGET: adds the reasons against a restart into the installer to $problems.
judge_restart() {
  # Neither the installer nor the boot loader of NixOS is signed. If the installer already runs, an unknown state does not matter.
  case $(seen_value secureboot),$(seen_value installer) in
  yes,*) problems+=("its Secure Boot is on, but the installer and NixOS are not signed: switch it off in the firmware") ;;
  unknown,no) problems+=("it does not say whether Secure Boot is on, which would refuse the installer: run \`mount -t efivarfs efivarfs /sys/firmware/efi/efivars\` there, which makes the firmware's variables readable") ;;
  esac
  local memory
  memory=$(seen_value memory)
  [[ $memory =~ ^[0-9]+$ ]] || fail "$1 does not tell its memory" "see /proc/meminfo there; $outcome"
  is_last_system || [ "$memory" -ge $LEAST_MEMORY_KB ] ||
    problems+=("it has $((memory / 1024)) MiB of memory, but the installer needs $((LEAST_MEMORY_KB / 1024)): start it from a NixOS installation image, which needs no restart")
  [ -z "$(seen_value running)" ] ||
    problems+=("it is a running node of a cluster ($(seen_value running | tr '\n' ' ')is active): drain it, then stop it there")
  is_the_hardware "$1" ||
    problems+=("it does not have the hardware id of $name, $(fact hardwareId): if this is the right machine, correct hatrack.host.hardwareId")
  [ "$restarted" = yes ] || judge_way_to_installer
}

judge_firmware() {
  [ "$(seen_value uefi)" = yes ] || problems+=("it was not started by UEFI: switch its firmware from legacy to UEFI")
}

# judge TARGET
judge() {
  local problems=() architecture
  architecture=$(seen_value architecture)
  [ "$architecture-linux" = "$(fact system)" ] ||
    problems+=("it is $architecture, but $name is built for $(fact system)")
  judge_firmware
  judge_restart "$1"
  judge_disks
  judge_way_to_system
  refuse_problems "$name cannot be installed on $1"
}

lacks_tpm() { [ "$(fact encrypted)" = true ] && [ "$(seen_value tpm)" != yes ]; }

# Before the confirmation, this is only a warning: the current system may lack the driver of the TPM.
warn_of_tpm() {
  knows_of_tpm=no
  lacks_tpm || return 0
  knows_of_tpm=yes
  say "warning: $(seen_value hostname) shows no TPM 2.0: if the installer finds none either, you must type the passphrase of the disks at the console at each boot"
}

# Runs in the installer, whose kernel has the drivers. disko skips a missing TPM silently.
judge_tpm() {
  lacks_tpm || return 0
  local without="it has no TPM 2.0: you must type the passphrase of the disks at the console at each boot"
  [ "$knows_of_tpm" = yes ] || refuse "$name cannot be installed on $1 without another confirmation" "$without. Start again to confirm this"
  say "warning: $without"
}

# The last check before the disks are erased.
judge_from_installer() {
  look "$installed"
  judge "$installed"
  judge_tpm "$installed"
  refuse_living_servers "$installed"
}
