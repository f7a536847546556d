# The choice of the disk for the system.
# shellcheck shell=bash disable=SC2034,SC2154 # the parts of add.sh share their variables

ids_of() { surveyed_value disk | awk -v device="$1" '$1 == device { for (i = 2; i <= NF; i++) print $i }'; }

# best_id DEVICE: the installer and the new system must know the disk by it too. Each distribution adds names of its own, and udev has
# appended the namespace to those of NVMe only since 2023. disko puts the name into a script without quotes.
best_id() {
  local pattern
  for pattern in '^ata-' '^nvme-(?!eui\.|nvme\.|uuid\.)(?!.*_[0-9]{1,2}$)' '^(mmc|virtio)-' '^wwn-' '^nvme-' '^scsi-3' '^scsi-' '^usb-'; do
    ids_of "$1" | LC_ALL=C grep --line-regexp '[-A-Za-z0-9#+.:=@_]*' | grep --perl-regexp --max-count 1 "$pattern" && return
  done
  return 1
}

# Whether the disk is an installation image, or has the live system that runs now. A partition with iso9660 says nothing: rented servers
# get their settings in one.
is_installation_medium() {
  if seen_value root | grep --quiet --line-regexp --fixed-strings "$1"; then
    runs_installer
    return
  fi

  local places='/cdrom|/iso|/run/(archiso|initramfs|live)/.*'
  ! runs_installer || places+='|/usr'
  [[ $(of_disk disk "$1") =~ ^[0-9]+\ "${1##*/}"\ iso9660 ]] || of_disk busy "$1" | grep --quiet --line-regexp --extended-regexp "$places"
}

# Sets $candidates to the devices that could take the system.
find_candidates() {
  local device
  mapfile -t disks < <(surveyed_value disk | cut --delimiter ' ' --fields 1)
  look "$target"
  candidates=()
  for device in "${disks[@]}"; do
    # A card reader without a card has no size.
    [ -n "$(of_disk block "$device")" ] || continue
    if [ -z "$(of_disk unfit "$device")" ] && ! is_installation_medium "$device"; then candidates+=("$device"); fi
  done
}

list_candidates() {
  local number=0 device
  for device in "${candidates[@]}"; do
    say "  $((++number)). $(best_id "$device" || echo "$device") ($device), $(summary "$device")"
  done
}

# device_of NAME: a disk of the machine, by its device or one of its ids.
device_of() {
  surveyed_value disk | WANTED=${1#/dev/disk/by-id/} awk '
    { for (i = 1; i <= NF; i++) if ($i == ENVIRON["WANTED"] || $i == "/dev/" ENVIRON["WANTED"]) { print $1; found = 1; exit } }
    END { exit !found }'
}

# Sets $chosen to the devices that the user names.
ask_for_disks() {
  local numbers number
  say "$target has several disks:"
  list_candidates
  has_terminal || fail "cannot tell which disk of $target is meant" "name it with --disk, as in --disk $(best_id "${candidates[0]}" || echo ID), and repeat that option for a mirror; $outcome"

  read -r -a numbers -p "Type the number of the disk for the system, or two numbers for a mirror: " </dev/tty || numbers=()
  [[ "${numbers[*]} " =~ ^([1-9][0-9]{0,2}\ ){1,2}$ ]] || fail "\`${numbers[*]}\` is not one or two numbers" "$outcome"
  for number in "${numbers[@]}"; do
    [ "$number" -le ${#candidates[@]} ] || fail "there is no disk $number" "$outcome"
    chosen+=("${candidates[number - 1]}")
  done
}

# Sets $system_disks to paths in /dev/disk/by-id, and $chosen to their devices.
propose_disks() {
  local wanted device id
  find_candidates
  chosen=() system_disks=()
  for wanted in "${wanted_disks[@]}"; do
    if ! device=$(device_of "$wanted"); then
      list_candidates
      fail "$target has no disk $wanted" "name one of those above; $outcome"
    fi
    chosen+=("$device")
  done

  case ${#chosen[@]},${#candidates[@]} in
  0,0) fail "$target has no disk that could take the system" "\`lsblk\` there shows its disks; the one with a live system does not count. $outcome" ;;
  0,1) chosen=("${candidates[0]}") ;;
  0,*) ask_for_disks ;;
  esac
  [ "${chosen[0]}" != "${chosen[1]-}" ] || fail "${chosen[0]} is named twice" "a mirror needs two disks; $outcome"

  for device in "${chosen[@]}"; do
    id=$(best_id "$device") ||
      fail "$device of $target has no name in /dev/disk/by-id, and may be another disk after a restart" "give the disk of a virtual machine a serial number; $outcome"
    refuse_taken "disk /dev/disk/by-id/$id" disks "/dev/disk/by-id/$id" "give the disks of virtual machines different serial numbers"
    system_disks+=("/dev/disk/by-id/$id")
  done
}
