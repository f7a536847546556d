# shellcheck shell=sh
# Runs a phone until standard input is closed, so that a killed test leaves no process behind. adbd starts again when it has ended.
#
# usage: unshare --mount --pid --net --ipc --fork --kill-child sh android.sh TOOLS FOLDER
#
# TOOLS is the folder of tests/phones/setup. FOLDER has `data` and `boot_id`, and gets the log.
set -eu
root=$1/root folder=$2
mount --bind "$root" "$root"
mount -o remount,bind,ro,nosuid "$root"
mount --bind "$folder/data" "$root/data"
mount -t proc proc "$root/proc"
mount --bind "$folder/boot_id" "$root/proc/sys/kernel/random/boot_id"

mount -t tmpfs -o mode=755 none "$root/dev"
for device in null zero urandom; do touch "$root/dev/$device" && mount --bind /dev/$device "$root/dev/$device"; done
mkdir "$root/dev/pts"
mount -t devpts -o newinstance,ptmxmode=666 devpts "$root/dev/pts"
ln -s pts/ptmx "$root/dev/ptmx"

ip link set lo up
while :; do "$1/confine" "$root" /usr/bin/adbd || true; done >>"$folder/log" 2>&1 </dev/null &
until grep -q ':15B3 .* 0A ' "$root/proc/net/tcp" "$root/proc/net/tcp6"; do sleep 0.05; done 2>/dev/null
echo ready
cat >/dev/null
