#!/usr/bin/env bash
# Puts an empty disk in the place of a lost disk of the mirror, or of a lost data disk.
#
#   hatrack-disk list                   the disks that can be replaced, and whether they are there
#   hatrack-disk replace NAME DEVICE    partitions, encrypts, formats and mounts DEVICE as the installer did the disk NAME
#
# LAYOUT has a line for each disk: its name, `mirror` or `data`, `encrypted` or `plain`, and its mount point.
# Nothing is written before all checks have passed. An interrupted run can be repeated.
set -euo pipefail

readonly pool=system labels=/dev/disk/by-partlabel state=/var/lib/hatrack-disk
readonly esp_mib=1024

say() { printf '%s\n' "$*" >&2; }

# fail MESSAGE HINT
fail() {
  say "error: $1"
  say "hint: $2"
  exit 1
}

usage() {
  say "usage: hatrack-disk list | replace NAME /dev/disk/by-id/ID"
  exit 2
}

# The label of the partition with the content of a disk.
label_of() { if [ "${kinds[$1]}" = mirror ]; then echo "disk-$1-root"; else echo "disk-$1-volumes"; fi; }

# Prints the disks that have a partition of the disk NAME.
holders_of() {
  lsblk --noheadings --raw --paths --output PKNAME,PARTLABEL |
    awk -v name="$1" '$2 ~ "^disk-" name "-(ESP|root|volumes)$" && !seen[$1]++ { print $1 }'
}

list() {
  local name holders
  for name in "${names[@]}"; do
    holders=$(holders_of "$name")
    printf '%-10s %-22s %s\n' "$name" "${places[$name]}" "${holders:-missing}"
  done
}

# Whether an earlier run has begun with this very disk. Labels prove nothing: the disks of other machines have the same.
is_begun() {
  local id
  id=$(blkid --probe --match-tag PTUUID --output value "$disk") && [ -n "$id" ] && [ "$id" = "$(cat "$state/$name" 2>/dev/null)" ]
}

check_new_disk() {
  local found
  [[ $device == /dev/disk/by-id/?* ]] ||
    fail "$device may be another disk after the next boot" "use its name in /dev/disk/by-id (ls -l /dev/disk/by-id)"
  [ -b "$device" ] || fail "there is no disk $device" "see ls -l /dev/disk/by-id"
  disk=$(realpath "$device")
  [ "$(lsblk --nodeps --noheadings --output TYPE "$disk")" = disk ] || fail "$device is not a whole disk" "name the disk, without -part"
  if is_begun; then return; fi
  # wipefs finds nothing on a disk that it cannot read.
  dd if="$disk" of=/dev/null bs=1M count=1 iflag=direct status=none || fail "$device cannot be read" "try another disk, or another slot"
  found=$(wipefs --noheadings --output TYPE "$disk" | sort --unique | xargs) || fail "cannot tell what is on $device" "try another disk"
  [ -z "$found" ] || fail "$device is not empty: it has $found" \
    "look at it with \`lsblk --fs $device\`; if nobody needs its content, erase it with \`wipefs --all $device\`"
  [ "$(lsblk --noheadings --raw --output NAME,MOUNTPOINTS "$disk" | wc --words)" = 1 ] || fail "$device is in use" "see \`lsblk $device\`"
}

check_old_disk() {
  local holders source
  holders=$(holders_of "$name" | awk -v new="$disk" '$0 != new' | xargs)
  [ -z "$holders" ] || fail "$name is still there, as $holders" \
    "take that disk out first, or the next boot could mount either; \`hatrack-disk list\` shows which is missing"
  source=$(findmnt --noheadings --nofsroot --output SOURCE --mountpoint "$place") || return 0
  # The mount of a disk that was pulled stays, without a disk below it.
  holders=$(lsblk --inverse --noheadings --raw --paths --output NAME,TYPE "$source" 2>/dev/null | awk '$2 == "disk" { print $1 }' | xargs) || true
  [[ $source == /dev/* && ${holders:-$disk} == "$disk" ]] || fail "$source is mounted at $place" "unmount it first"
}

# Sets $other to the other half, and $lost to the GUID of the missing one in the pool.
check_mirror() {
  local status size
  for other in "${names[@]}"; do
    if [ "${kinds[$other]}" = mirror ] && [ "$other" != "$name" ]; then break; fi
  done
  mountpoint --quiet "${places[$other]}" ||
    fail "${places[$other]} is not mounted, and the new disk gets a copy of it" "run \`mount ${places[$other]}\`"
  status=$(zpool status -g "$pool") || fail "cannot tell the state of the pool" "see \`zpool status\`"
  lost=$(awk '$1 ~ /^[0-9]+$/ && $2 ~ /^(UNAVAIL|REMOVED|FAULTED|OFFLINE)$/ { print $1 }' <<<"$status")
  [[ $lost =~ ^[0-9]+$ ]] || fail "the pool does not lack exactly one disk" \
    "see \`zpool status $pool\`; after \`zpool scrub $pool\` it knows of a disk that was pulled"
  # The partition table, LUKS and the labels of ZFS take less than 32 MiB.
  size=$(($(zpool get -H -p -o value size "$pool") + (esp_mib + 32) * 1024 * 1024))
  [ "$(blockdev --getsize64 "$disk")" -ge "$size" ] ||
    fail "$device is too small for the mirror" "use a disk that is as large as the old one, at least $(numfmt --to si "$size")B"
}

ask() { if [ -t 0 ]; then systemd-ask-password --timeout 600 "$1"; else timeout 600 head --lines 1; fi; }

# Sets $passphrase, and $enrolls if the TPM is to open the disk. Both follow another encrypted disk, so that a boot asks no more than before.
check_encryption() {
  local model='' partition
  for partition in "$labels"/disk-*; do
    if [[ $(realpath "$partition") != "$disk"?(p)+([0-9]) ]] && cryptsetup isLuks "$partition" 2>/dev/null; then model=$partition; fi
  done
  passphrase=$(ask "Passphrase of this machine's disks:") || passphrase=''
  [ -n "$passphrase" ] ||
    fail "$name is encrypted, and needs a passphrase" "run this in a terminal (ssh -t), or give the passphrase on standard input"
  enrolls=yes
  if [ -n "$model" ]; then
    printf %s "$passphrase" | cryptsetup open --test-passphrase --disable-external-tokens --key-file=- "$model" 2>/dev/null ||
      fail "this passphrase does not open $model" "use the passphrase of the machine's other disks"
    enrolls=$(cryptsetup luksDump --dump-json-metadata "$model" | jq --raw-output '
      select(any(.tokens[]; .type == "systemd-tpm2" and ."tpm2-pcrs" - [7] == [] and ((."tpm2-pin" or .tpm2_pubkey or .tpm2_pcrlock) | not))) | "yes"')
  elif [ -t 0 ] && [ "$(ask "The passphrase again:")" != "$passphrase" ]; then
    fail "the passphrases differ" "try again"
  fi
}

# Ends the use of the lost disk, and of what an interrupted run has left.
let_go() {
  local restart="restart the machine, which boots without this disk, and run this command again"
  if findmnt --mountpoint "$place" >/dev/null; then timeout 60 umount "$place" || fail "$place is still in use" "$restart"; fi
  if [ -e "/dev/mapper/$name" ]; then
    if [ "$kind" = mirror ]; then zpool offline -t "$pool" "$lost"; fi
    cryptsetup close "$name" || fail "/dev/mapper/$name is still in use" "$restart"
  fi
}

# With the labels of disko, by which /etc/fstab and the boot find the partitions.
partition() {
  local id table=(--new=1:0:0 "--change-name=1:$(label_of "$name")") made=("$content")
  if [ "$kind" = mirror ]; then
    table=("--new=1:0:+${esp_mib}M" --typecode=1:EF00 "--change-name=1:disk-$name-ESP" --new=2:0:0 "--change-name=2:$(label_of "$name")")
    made+=("$device-part1")
  fi
  id=$(cat /proc/sys/kernel/random/uuid)
  echo "$id" >"$state/$name"
  sync "$state/$name" "$state"
  sgdisk --clear --align-end "--disk-guid=$id" "${table[@]}" "$disk" >/dev/null
  udevadm trigger --settle "$disk"
  udevadm wait --timeout 60 "${made[@]}"
  # An erased disk can still have the file systems of its old partitions.
  wipefs --all --quiet "${made[@]}"
}

encrypt() {
  printf %s "$passphrase" | cryptsetup --batch-mode luksFormat --key-file=- "$content"
  printf %s "$passphrase" | cryptsetup open --allow-discards --persistent --key-file=- "$content" "$name"
  # The same key as that of `hatrack-tpm enroll`.
  if [ -z "$enrolls" ] || [ ! -e /dev/tpmrm0 ] ||
    ! PASSWORD=$passphrase systemd-cryptenroll --tpm2-device=auto --tpm2-pcrs=7 --tpm2-pcrlock= --tpm2-public-key= "$content"; then
    say "warning: the TPM does not open $name, so each boot needs its passphrase"
    say "hint: \`hatrack-tpm enroll\` binds all disks to the TPM"
  fi
  content=/dev/mapper/$name
}

mount_place() {
  udevadm settle --timeout 60
  # systemd mounts it by itself if the boot is still waiting for it.
  mount "$place" || mountpoint --quiet "$place"
}

join_mirror() {
  mkfs.vfat -F 32 "$device-part1" >/dev/null
  mount_place
  # A switch installs no boot loader on an empty partition.
  rsync --recursive --times "${places[$other]}/" "$place/"
  sync --file-system "$place"
  zpool replace "$pool" "$lost" "$content"
  rm "$state/$name"
  say "ok: $device is $name, and ZFS copies the system onto it"
  say "next: keep the other disk in until \`zpool status $pool\` says ONLINE"
}

join_data() {
  mkfs.ext4 -q "$content"
  # From here on the disk may get volumes.
  rm "$state/$name"
  sync "$state"
  mount_place || fail "$device is $name, but is not mounted" "restart the machine, or run \`mount $place\`"
  say "ok: $device is $name, mounted at $place"
  say "next: drain and restart this machine, so that Longhorn puts its programs on the new disk"
  say "next: in Longhorn, remove the disk $place of this node and add it again; until then Longhorn waits for the old one"
}

replace() {
  name=$1 device=$2
  [[ $name =~ ^[a-z0-9-]+$ && -v kinds[$name] ]] || fail "this machine has no disk \`$name\` that can be replaced" "name one of ${names[*]}"
  kind=${kinds[$name]} place=${places[$name]}
  [ "$EUID" = 0 ] || fail "only root can replace a disk" "log in as root"
  mkdir -p "$state"
  exec {lock}<"$state"
  flock --nonblock "$lock" || fail "another disk is being replaced" "wait until that has ended"
  udevadm settle --timeout 60
  check_new_disk
  check_old_disk
  content=$device-part1
  if [ "$kind" = mirror ]; then
    check_mirror
    content=$device-part2
  fi
  if [ "${encryptions[$name]}" = encrypted ]; then check_encryption; fi

  trap 'say "error: $name is not replaced"; say "hint: mend the cause above, and run this command again"' ERR
  let_go
  partition
  if [ "${encryptions[$name]}" = encrypted ]; then encrypt; fi
  if [ "$kind" = mirror ]; then join_mirror; else join_data; fi
  say "next: in your flake, write $device in place of the old disk, so that an installation erases the right one"
}

set -o errtrace
shopt -s extglob
names=()
declare -A kinds encryptions places
while read -r name kind encryption place; do
  [ -n "$name" ] || continue
  names+=("$name")
  kinds[$name]=$kind encryptions[$name]=$encryption places[$name]=$place
done <<<"${LAYOUT:?}"

case ${1-},$# in
list,1) list ;;
replace,3) replace "$2" "$3" ;;
*) usage ;;
esac
