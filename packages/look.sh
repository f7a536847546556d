#!/bin/sh
# Prints facts about a machine and its disks as lines of KEY=VALUE. install.sh runs it on the machine over ssh. It changes nothing.
#
#   sh look.sh /dev/disk/by-id/FIRST /dev/disk/by-id/SECOND
set -eu
sysfs=${SYSFS:-/sys}

# Prints a line for a disk: its path, its size in bytes or `missing`, and its content.
disk() {
  if [ ! -b "$1" ]; then
    echo "disk=$1 missing"
    return
  fi
  content=$(lsblk --noheadings --raw --output NAME,FSTYPE,LABEL,MOUNTPOINT "$1" 2>/dev/null |
    awk 'NF > 1 { line = line (line ? ", " : "") $0 } END { print line }')
  echo "disk=$1 $(blockdev --getsize64 "$1" 2>/dev/null || lsblk --noheadings --nodeps --bytes --output SIZE "$1") ${content:-no known content}"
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
  printf '%b\n' "$uses" | grep -qx / || printf '%b\n' "$uses" | sed -n "s|^.|busy=$1 &|p"
}

# Prints the kernel modules that a disk needs, one on each line. Newer kernels name a module for built-in drivers too, and a driver that is
# built into this kernel may be a module of the host's kernel. PCI bridges and the core of USB are built into every kernel.
drivers() {
  at=$(readlink -f "$sysfs/class/block/$(basename "$(readlink -f "$1")")")
  while [ -n "$at" ] && [ "$at" != / ] && [ "$at" != "$sysfs" ]; do
    if [ -e "$at/driver/module" ] && ! everywhere "$at"; then echo "driver=$1 $(basename "$(readlink -f "$at/driver/module")")"; fi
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
if grep -q '^VARIANT_ID="\{0,1\}installer' /etc/os-release 2>/dev/null; then echo installer=yes; else echo installer=no; fi
# What a hardware id can be. Only root can read the UUID.
if [ -e "$sysfs/class/dmi/id/product_uuid" ]; then echo "id=$(cat "$sysfs/class/dmi/id/product_uuid" 2>/dev/null || echo unreadable)"; fi
if [ -r "$sysfs/firmware/devicetree/base/serial-number" ]; then echo "id=$(tr -d '\0' <"$sysfs/firmware/devicetree/base/serial-number")"; fi
for port in "$sysfs"/class/net/*; do
  # The ports of a bond show the address of the bond.
  if [ -e "$port/device" ]; then echo "mac=$(cat "$port/bonding_slave/perm_hwaddr" 2>/dev/null || cat "$port/address")"; fi
done
for service in k3s hatrack-agent; do
  if command -v systemctl >/dev/null && systemctl is-active --quiet "$service"; then echo "running=$service"; fi
done
for path in "$@"; do
  disk "$path"
  busy "$path"
  drivers "$path"
done
