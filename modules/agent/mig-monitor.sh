#!/usr/bin/env bash
# Creates the device node of NVIDIA's capability `mig/monitor`, which all users may have. Programs need it to get the events of single MIG
# instances, not only of whole GPUs. NVIDIA's library would create the node with the setuid program nvidia-modprobe, which a service
# without new privileges cannot run.
set -euo pipefail

readonly folder=/dev/nvidia-caps

major='' minor=''
while read -r number name; do
  if [ "$name" = nvidia-caps ]; then major=$number; fi
done </proc/devices
while read -r name number; do
  if [ "$name" = monitor ]; then minor=$number; fi
done </proc/driver/nvidia-caps/mig-minors

if [ -z "$major" ] || [ -z "$minor" ]; then
  echo "NVIDIA's driver has no capability mig/monitor: errors of single MIG instances are not reported" >&2
  exit 1
fi
mkdir --parents "$folder"
rm --force "$folder/nvidia-cap$minor"
mknod --mode=444 "$folder/nvidia-cap$minor" c "$major" "$minor"
