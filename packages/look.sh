#!/bin/sh
# Prints facts about a machine and its disks as lines of KEY=VALUE. install.sh runs it on the machine over ssh. It changes nothing.
#
#   sh look.sh /dev/disk/by-id/FIRST /dev/disk/by-id/SECOND
set -eu
sysfs=${SYSFS:-/sys}
PATH=$PATH:/usr/sbin:/sbin

# column DEVICE COLUMN: prints nothing if lsblk is too old for the column.
column() { lsblk --noheadings --nodeps --raw --bytes --output "$2" "$1" 2>/dev/null || true; }

size() { blockdev --getsize64 "$1" 2>/dev/null || column "$1" SIZE; }

# Prints a line for a disk: its path, its size in bytes, and its content.
disk() {
  if listing=$(lsblk --noheadings --raw --output NAME,FSTYPE,LABEL,MOUNTPOINT "$1" 2>/dev/null); then
    content=$(printf '%s\n' "$listing" | awk 'NF > 1 { line = line (line ? ", " : "") $0 } END { print line }')
  else
    content="content that lsblk cannot read"
  fi
  printf '%s\n' "disk=$1 $(size "$1") ${content:-no known content}"
}

# Prints what a restart does not change: size, serial number, and the file systems of the disk and its partitions. Names of the kernel,
# mount points and mapped devices do change.
identity() {
  serial=$(column "$1" SERIAL | sed 's/\\x20//g')
  content=$(lsblk --noheadings --raw --bytes --output TYPE,SIZE,FSTYPE,LABEL,UUID "$1" 2>/dev/null |
    awk 'NR == 1 || $1 == "part" { $1 = $1; print }' | LC_ALL=C sort | tr '\n' ';')
  bytes=$(size "$1")
  printf '%s\n' "identity=$1 ${bytes:-0} ${serial:--} $content"
}

# Prints why a device cannot take a layout. An eMMC has small areas that look like disks.
unfit() {
  case $(column "$1" KNAME,TYPE,RO) in
  mmcblk*boot* | mmcblk*rpmb*) printf '%s\n' "unfit=$1 a boot or RPMB area of an eMMC" ;;
  *' part '*) printf '%s\n' "unfit=$1 a partition" ;;
  *' 1') printf '%s\n' "unfit=$1 read-only" ;;
  esac
}

# Prints the names in /dev/disk/by-id that udev has recorded for a device number, even if their links lead to another one.
ids() { sed -n 's|^S:disk/by-id/||p' "/run/udev/data/b$1" 2>/dev/null || true; }

# Prints the other disks that have the id of a disk. Without a record of udev, the serial number in the id decides.
twins() {
  itself=$(readlink -f "$1")
  printf '%s\n' "$claims" | ID=${1##*/} awk -v itself="$itself" '
    $1 != itself && ($2 == "id" ? $3 == ENVIRON["ID"] : $3 != "" && index(ENVIRON["ID"], "_" $3)) { print $1 }' |
    while read -r twin; do printf '%s\n' "twin=$1 $twin"; done
}

# claims_of DEVICE IDS: prints its ids for `twins`, or else its serial number.
claims_of() {
  case $1 in /dev/mmcblk*boot* | /dev/mmcblk*rpmb* | /dev/mmcblk*gp*) return ;; esac
  for id in $2; do printf '%s\n' "$1 id $id"; done
  [ -n "$2" ] || printf '%s\n' "$1 serial $(column "$1" SERIAL)"
}

# Prints the names on a disk by which disko finds or removes things: KIND NAME DEVICE. A volume group is `?` if LVM does not answer.
holds() {
  listing=$(lsblk --noheadings --raw --output KNAME,NAME,TYPE,FSTYPE,LABEL,UUID,PARTLABEL "$1" 2>/dev/null) || {
    [ "$(size "$1")" = 0 ] || echo "unread=$1"
    return 0
  }
  printf '%s\n' "$listing" | awk -F '[ ]' '
    function found(kind, name) { if (name != "") print kind, name, ($1 ~ /^dm-/ ? "/dev/mapper/" $2 : "/dev/" $1) }
    $3 == "part" { found("partition", $7) }
    $3 == "crypt" { found("luks", $2) }
    $4 == "zfs_member" { found("pool", $5) }
    $4 ~ /_raid_member$/ { found("array", $6 != "" ? $6 : $4) }
    $4 == "linux_raid_member" { sub(/^[^:]*:/, "", $5); found("arrayName", $5) }
    $4 == "btrfs" { found("btrfs", $6) }
    $4 == "LVM2_member" { found("volumeGroup", "?") }' |
    while read -r kind label part; do
      if [ "$kind" = volumeGroup ] && group=$(pvs --noheadings --options vg_name "$part" 2>/dev/null </dev/null); then
        label=$(printf %s "$group" | tr -d ' ')
      fi
      [ -z "$label" ] || printf '%s\n' "holds=$1 $kind $label $part"
    done
}

# Prints the mount points of a disk, and whether it has active swap. The disk of the running system does not count: it is free once the
# installer runs. ZFS mounts by the names of pools, which are the labels of their disks.
busy() {
  parts=$(lsblk --noheadings --list --paths --output NAME,KNAME,MAJ:MIN "$1" 2>/dev/null) || return 0
  pools=$(lsblk --noheadings --list --output FSTYPE,LABEL "$1" 2>/dev/null | sed -n 's/^zfs_member  *//p')
  uses=$(PARTS=$parts POOLS=$pools awk '
    BEGIN {
      count = split(ENVIRON["PARTS"], words); for (i = 1; i <= count; i++) part[words[i]]
      count = split(ENVIRON["POOLS"], words); for (i = 1; i <= count; i++) pool[words[i]]
    }
    FILENAME == "/proc/swaps" { if ($1 in part) print "swap"; next }
    {
      for (i = 7; $i != "-"; i++);
      split($(i + 2), source, "/")
      if ($3 in part || $(i + 2) in part || ($(i + 1) == "zfs" && source[1] in pool)) print $5
    }' /proc/swaps /proc/self/mountinfo | sort -u)
  if printf '%b\n' "$uses" | grep -qx /; then
    printf '%s\n' "root=$1"
  else
    printf '%b\n' "$uses" | while read -r place; do [ -z "$place" ] || printf '%s\n' "busy=$1 $place"; done
  fi
}

# Prints the kernel modules that a disk needs, one on each line. Newer kernels name a module for built-in drivers too, and a driver that is
# built into this kernel may be a module of the host's kernel. PCI bridges and the core of USB are built into every kernel.
drivers() {
  at=$(readlink -f "$sysfs/class/block/$(basename "$(readlink -f "$1")")")
  while [ -n "$at" ] && [ "$at" != / ] && [ "$at" != "$sysfs" ]; do
    if [ -e "$at/driver/module" ] && ! everywhere "$at"; then printf '%s\n' "driver=$1 $(basename "$(readlink -f "$at/driver/module")")"; fi
    at=$(dirname "$at")
  done
}

# Whether the driver of a device is built into every kernel.
everywhere() {
  case $(readlink -f "$1/driver") in */bus/usb/drivers/usb | */bus/usb/drivers/hub) return 0 ;; esac
  grep -qs '^0x0604' "$1/class"
}

# Prints yes, no, or unknown if the firmware's variables are not readable. Firmware without Secure Boot lacks only this variable.
secure_boot() {
  variables=/sys/firmware/efi/efivars
  variable=$variables/SecureBoot-8be4df61-93ca-11d2-aa0d-00e098032b8c
  if [ -e "$variable" ]; then
    # The value follows four bytes of attributes.
    case $(od -A n -t u1 -j 4 -N 1 "$variable" 2>/dev/null | tr -d ' ') in
    0) echo no ;;
    1) echo yes ;;
    *) echo unknown ;;
    esac
  elif [ -n "$(ls -A "$variables" 2>/dev/null)" ]; then
    echo no
  else
    echo unknown
  fi
}

# Prints the kind of a network interface, from its folder in sysfs.
kind_of() {
  type=$(sed -n 's/^DEVTYPE=//p' "$1/uevent" 2>/dev/null || true)
  if [ -e "$1/wireless" ] || [ -e "$1/phy80211" ]; then type=wlan; fi
  if [ -e "$1/tun_flags" ]; then type=wireguard; fi
  case $type in
  wlan | wwan | ppp | vlan | bond | bridge) echo "$type" ;;
  wireguard) echo tunnel ;;
  *) if [ -e "$1/device" ]; then echo cable; else echo virtual; fi ;;
  esac
}

# Prints both ends of this connection, the interfaces with their signal (1, 0 or unknown), their addresses with the length of the prefix
# (none if the address has a peer), and the default gateways.
network() {
  echo "connection=${SSH_CONNECTION-}"
  for port in "$sysfs"/class/net/*; do
    if [ ! -e "$port/address" ] || [ "${port##*/}" = lo ]; then continue; fi
    # The ports of a bond show the address of the bond.
    mac=$(cat "$port/bonding_slave/perm_hwaddr" 2>/dev/null || cat "$port/address" 2>/dev/null || true)
    if [ -e "$port/device" ]; then echo "mac=$mac"; fi
    echo "link=${port##*/} $(kind_of "$port") ${mac:--} $(cat "$port/carrier" 2>/dev/null || echo unknown)"
  done
  ip -o link 2>/dev/null | awk '{ sub(/[@:].*/, "", $2); for (i = 3; i < NF; i++) if ($i == "altname") { sub(/\\$/, "", $(i + 1)); print "altname=" $2, $(i + 1) } }'
  ip -o addr 2>/dev/null | awk '$3 ~ /^inet/ { split($4, cidr, "/"); print "address=" $2, cidr[1], (/ dynamic / ? "dynamic" : "static"), cidr[2] }'
  for family in -4 -6; do
    ip $family route 2>/dev/null | awk '$1 == "default" {
      via = ""
      for (i = 2; i < NF; i++) if ($i == "via") via = $(i + 1); else if ($i == "dev" && via ~ /[.:]/) print "gateway=" $(i + 1), via
    }'
  done
}

echo "architecture=$(uname -m)"
echo "hostname=$(uname -n)"
echo "memory=$(awk '/^MemTotal:/ { print $2 }' /proc/meminfo)"
if [ -d /sys/firmware/efi ]; then
  echo uefi=yes
  echo "secureboot=$(secure_boot)"
else
  echo uefi=no
fi
if [ -e "$sysfs/class/tpmrm/tpmrm0" ]; then echo tpm=yes; else echo tpm=no; fi
# nixos-anywhere restarts every other system, even the installer of another distribution.
if grep -Eqs '^ID(_LIKE)?="?nixos' /etc/os-release && grep -Eq '^VARIANT_ID="?installer' /etc/os-release; then
  echo installer=yes
else
  echo installer=no
fi
# What a hardware id can be. Only root can read the UUID.
if [ -e "$sysfs/class/dmi/id/product_uuid" ]; then echo "id=$(cat "$sysfs/class/dmi/id/product_uuid" 2>/dev/null || echo unreadable)"; fi
if [ -r "$sysfs/firmware/devicetree/base/serial-number" ]; then echo "id=$(tr -d '\0' <"$sysfs/firmware/devicetree/base/serial-number")"; fi
network
for service in k3s hatrack-agent; do
  if command -v systemctl >/dev/null && systemctl is-active --quiet "$service" 2>/dev/null; then echo "running=$service"; fi
done
claims=
while read -r kernel_name number capacity; do
  if [ "${capacity:-0}" = 0 ]; then continue; fi
  names=$(ids "$number")
  printf '%s\n' "block=/dev/$kernel_name $capacity ${names%%[[:space:]]*}"
  holds "/dev/$kernel_name"
  claims="$claims
$(claims_of "/dev/$kernel_name" "$names")"
done <<DEVICES
$(lsblk --noheadings --nodeps --raw --bytes --output KNAME,MAJ:MIN,SIZE 2>/dev/null)
DEVICES
for path in "$@"; do
  if [ ! -b "$path" ]; then
    printf '%s\n' "disk=$path missing"
    continue
  fi
  printf '%s\n' "device=$path $(readlink -f "$path")"
  lsblk "$path" >/dev/null 2>&1 || printf '%s\n' "unread=$path"
  disk "$path"
  identity "$path"
  unfit "$path"
  twins "$path"
  busy "$path"
  drivers "$path"
done
