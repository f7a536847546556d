# shellcheck shell=sh
# The first process of a node, which node.sh starts in new namespaces. When it ends, the kernel ends all others and drops all mounts.
#
# usage: sh init.sh NAME BUSYBOX ADDRESS...
set -eu
[ $$ = 1 ] || { echo "init.sh must be started by node.sh" >&2; exit 1; }
name=$1 busybox=$2
shift 2
mount() { command mount --no-mtab "$@"; }

# /proc is still that of the host.
read -r id_on_host _ </proc/self/stat
mount -t proc proc /proc

echo "$name" >/proc/sys/kernel/hostname
"$busybox" ip link set lo up
for address; do
    "$busybox" ip address add "$address/32" dev lo
done

# All state is in memory, and the root file system of the host is read-only here.
mount -o remount,bind,ro /
for folder in /run /var/lib /var/log; do
    mount -t tmpfs -o mode=755 tmpfs "$folder"
done
mkdir /run/testbed /run/tmp

# A user namespace may mount proc and sysfs only if one of each is there that no other mount covers or restricts.
mkdir -m 700 /run/testbed/whole
for type in proc sysfs; do
    mkdir "/run/testbed/whole/$type"
    mount -t "$type" "$type" "/run/testbed/whole/$type"
done

# The hierarchies are mounted anew, so that the node sees only its own cgroups.
if [ -e /sys/fs/cgroup/cgroup.controllers ]; then
    umount --no-mtab --lazy /sys
    mount -t sysfs -o ro sysfs /sys
    mount -t cgroup2 cgroup2 /sys/fs/cgroup
    sed 's/[^ ][^ ]*/+&/g' /sys/fs/cgroup/cgroup.controllers >/sys/fs/cgroup/cgroup.subtree_control
else
    hierarchies=$(while IFS=: read -r _ controllers _; do
        [ ! -e "/sys/fs/cgroup/${controllers#name=}/tasks" ] || echo "$controllers"
    done </proc/self/cgroup)
    umount --no-mtab --lazy /sys
    mount -t sysfs -o ro sysfs /sys
    mount -t tmpfs -o mode=755 tmpfs /sys/fs/cgroup
    for controllers in $hierarchies; do
        hierarchy=/sys/fs/cgroup/${controllers#name=}
        mkdir "$hierarchy"
        case $controllers in name=*) controllers=none,$controllers ;; esac
        mount -t cgroup -o "$controllers" cgroup "$hierarchy"
    done
fi

# Only the sysctls of the network belong to a namespace. The kubelet insists on the values below, and reads them from plain files.
mount --bind /proc/sys /proc/sys
mount --bind /proc/sys/net /proc/sys/net
mount -o remount,bind,ro /proc/sys
for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    file=$(mktemp /run/testbed/sysctl.XXXXXX)
    echo "${setting#*=}" >"$file"
    mount --bind "$file" "/proc/sys/${setting%=*}"
done
# The mounts were made private before, so they are shared with containers and not with the host.
mount --make-rshared /

echo "$id_on_host"
# The shell reaps orphans while it waits.
cat >/dev/null
exit
