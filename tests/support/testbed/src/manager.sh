# shellcheck shell=sh
# Runs a systemd user manager with its own bus until standard input is closed, so that a killed test leaves no process behind.
#
# usage: sh manager.sh FOLDER
#
# systemd runs only where /run/systemd/system exists, so the mount namespace has one. When the PID namespace ends, so do all units.
set -u
folder=$1

# The package that has these units would enable a bus for every user of the computer.
units=$folder/config/systemd/user
printf '[Socket]\nListenStream=%%t/bus\n' >"$units/dbus.socket"
printf '[Service]\nExecStart=%s --session --address=systemd: --nofork --nopidfile --systemd-activation\n' "$(command -v dbus-daemon)" >"$units/dbus.service"
mkdir "$units/sockets.target.wants"
ln -s ../dbus.socket "$units/sockets.target.wants"

# Managers in one cgroup would share the cgroups of units with equal names, and remove them under each other. Which of the hierarchies
# systemd uses depends on the computer.
hierarchies="/sys/fs/cgroup /sys/fs/cgroup/unified /sys/fs/cgroup/systemd"
parent=$(sed -n 's/^0:://p' /proc/self/cgroup)
cgroup=$parent/hatrack-test-$$
for top in $hierarchies; do
  [ -e "$top/cgroup.procs" ] && mkdir -p "$top$cgroup" && echo $$ >"$top$cgroup/cgroup.procs"
done 2>/dev/null

# shellcheck disable=SC2016 # expanded by the inner shell
unshare --mount --pid --fork --kill-child --mount-proc sh -c '
    mount -t tmpfs none /run && mkdir -p /run/systemd/system || exit 1
    export HOME="$0" XDG_RUNTIME_DIR="$0/run" XDG_CONFIG_HOME="$0/config"
    unset DBUS_SESSION_BUS_ADDRESS
    systemd --user >"$0/log" 2>&1 &
    cat >/dev/null' "$folder"

for top in $hierarchies; do
  [ -d "$top$cgroup" ] && echo $$ >"$top$parent/cgroup.procs" && find "$top$cgroup" -depth -type d -exec rmdir {} +
done 2>/dev/null
rm -rf "$folder"
