# shellcheck shell=sh
# The cgroups and namespaces of a node.
#
#   sh node.sh check                       prints why no node can run here, or nothing
#   sh node.sh run NAME BUSYBOX ADDRESS... starts a node, and prints the id of its first process when it is ready. When standard input is
#                                          closed, as by the end of a killed test, the node ends and its cgroups are removed
#   sh node.sh enter KEEPER INIT COMMAND   runs a command on the node. KEEPER is the process of `run`, INIT the one that it has printed
set -eu
readonly top=/sys/fs/cgroup prefix=hatrack-node-
readonly namespaces='--mount --pid --net --uts --ipc'

is_v2() { [ -e "$top/cgroup.controllers" ]; }

# The cgroups below which a node gets its own, one for each hierarchy. With v1 they are those of the test, whose limits then apply.
# With v2 it is the root, because no other cgroup can both have processes and delegate controllers.
parents() {
    if is_v2; then
        echo "$top"
        return
    fi
    while IFS=: read -r _ controllers path; do
        hierarchy=$top/${controllers#name=}
        [ -e "$hierarchy/tasks" ] || continue
        # In a container, the hierarchy may be mounted at its own cgroup.
        if [ -d "$hierarchy$path" ]; then echo "$hierarchy${path%/}"; else echo "$hierarchy"; fi
    done </proc/self/cgroup
}

refuse() {
    echo "$*"
    exit
}

check() {
    [ "$(id -u)" = 0 ] || refuse "a kubelet needs root"
    for tool in unshare nsenter setpriv mount; do
        command -v "$tool" >/dev/null || refuse "$tool is missing: install util-linux and mount"
    done
    # shellcheck disable=SC2086 # the list is words
    said=$(unshare $namespaces --cgroup --fork true 2>&1) || refuse "namespaces cannot be created: $said"
    [ -r /dev/kmsg ] || refuse "a kubelet needs /dev/kmsg"
    [ -n "$(parents)" ] || refuse "no cgroups are mounted at $top"
    for parent in $(parents); do
        [ -w "$parent" ] || refuse "the cgroup $parent is read-only"
    done
    is_v2 || return 0
    for controller in cpu memory pids; do
        grep -qw "$controller" "$top/cgroup.subtree_control" ||
            refuse "the cgroup controller $controller is not enabled in $top/cgroup.subtree_control; a container needs --cgroupns host"
    done
}

create() {
    mkdir "$1"
    is_v2 && return
    # No process can enter an empty set.
    for file in cpuset.cpus cpuset.mems; do
        [ ! -e "$1/$file" ] || cat "$1/../$file" >"$1/$file"
    done
}

# join CGROUP: moves this shell, also if it is a subshell.
join() {
    for parent in $(parents); do
        echo 0 >"$parent/$1/cgroup.procs"
    done
}

# Removes the cgroups of this node, and waits about a minute for their processes to end.
remove() {
    for _ in $(seq 600); do
        left=
        for parent in $(parents); do
            cgroup=$parent/$prefix$$
            # runc freezes a container for a moment, and with v1 a frozen process does not die.
            find "$cgroup" -name freezer.state -exec sh -c 'for state; do echo THAWED >"$state"; done' thaw {} + 2>/dev/null || true
            find "$cgroup" -depth -type d -exec rmdir {} + 2>/dev/null || [ ! -d "$cgroup" ] || left=$cgroup
        done
        [ -n "$left" ] || return 0
        sleep 0.1
    done
    echo "the cgroup $left is still in use" >&2
    return 1
}

# Removes the empty cgroups of nodes whose keeper was killed too.
sweep() {
    for parent in $(parents); do
        for cgroup in "$parent/$prefix"*; do
            [ -d "/proc/${cgroup##*-}" ] || find "$cgroup" -depth -type d -exec rmdir {} + 2>/dev/null || true
        done
    done
}

start() {
    cgroups=
    for parent in $(parents); do
        create "$parent/$prefix$$"
        create "$parent/$prefix$$/system"
        cgroups="$cgroups $parent/$prefix$$"
    done
    join "$prefix$$"
    # The node's cgroup becomes the root of the cgroup namespace. Its processes then move one level down, as v2 requires.
    # shellcheck disable=SC2016,SC2086 # expanded by the inner shell; the list is words
    exec unshare --cgroup sh -ec 'for cgroup in $0; do echo 0 >"$cgroup/system/cgroup.procs"; done; exec "$@"' "$cgroups" \
        unshare $namespaces --propagation private --fork --kill-child sh "$(dirname "$0")/init.sh" "$@"
}

run() {
    # Only the end of standard input ends a node, so that the cgroups are always removed.
    trap '' HUP INT PIPE TERM
    sweep
    exec 3<&0
    start "$@" <&3 3<&- &
    exec >/dev/null
    cat
    remove
    wait
    # A node that was still starting may have created more.
    remove
}

enter() {
    join "$prefix$1/system"
    init=$2
    shift 2
    # nsenter stays as the parent of the command, which dies with it.
    # shellcheck disable=SC2086 # the list is words
    exec nsenter --target "$init" $namespaces --cgroup setpriv --pdeathsig KILL "$@"
}

case $1 in
check | run | enter) "$@" ;;
*) exit 2 ;;
esac
