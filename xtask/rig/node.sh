#!/usr/bin/env bash
# Debian machines with systemd as process 1, in namespaces. Node N is nN at 192.0.2.N, on a bridge with no way out.
#
#   node.sh DIR up N              boots a node, on its old disk if it has one
#   node.sh DIR run N COMMAND...  runs a command there, in /root
#   node.sh DIR crash N           kills its processes, and keeps its disk
#   node.sh DIR down              kills and deletes all nodes
#
# DIR holds their state, and lies beside the downloads. DIR/share is their /share.
# All processes stay below one new child of the caller's cgroup. /sys and /proc/sys are read-only, but for the node's network.
set -eu
self=$(realpath "$0")
cd "${1:?the directory of the nodes}"

confined=(env -i PATH=/usr/local/bin:/usr/sbin:/usr/bin:/tools HOME=/root LANG=C.UTF-8 container=other
    KUBECONFIG=/etc/kubernetes/admin.conf
    setpriv '--bounding-set=-sys_time,-sys_module,-sys_rawio,-syslog,-audit_control,-wake_alarm,-mac_admin')

# Creates the child $1 of the rig's cgroup. The file `cgroups` has that cgroup's path in each hierarchy.
make_cgroup() {
    while read -r group; do
        mkdir -p "$group/$1"
        # A new cpuset is empty, and accepts no process.
        for file in cpuset.cpus cpuset.mems; do
            [ ! -e "$group/$1/$file" ] || cat "$group/$1/../$file" >"$group/$1/$file"
        done
    done <cgroups
}

enter_cgroup() {
    while read -r group; do echo $BASHPID >"$group/$1/cgroup.procs"; done <cgroups
}

# Kills everything in the child $1 of the rig's cgroup, and removes the child.
remove_cgroup() {
    local group pids
    group=$(grep /pids/ cgroups)/$1
    [[ $group = /sys/fs/cgroup/pids*/rig-* && -d $group ]] || return 0
    while mapfile -t pids < <(find "$group" -name cgroup.procs -exec cat {} + 2>/dev/null) && ((${#pids[@]})); do
        kill -KILL "${pids[@]}" 2>/dev/null || true
        sleep 0.3
    done
    while read -r group; do
        for _ in {1..20}; do
            [ -d "$group/$1" ] || break
            find "$group/$1" -depth -type d -delete 2>/dev/null || sleep 0.5
        done
    done <cgroups
}

# Prints the first process of a node or of the bridge. Refuses a stale id, which could lead into the host's namespaces.
pid_of() {
    grep -sq "/rig-[0-9]*/$1" "/proc/$(<"$1/pid")/cgroup" || { echo "$1 is not running" >&2; return 1; }
    cat "$1/pid"
}

on_bridge() {
    local pid
    pid=$(pid_of bridge) && nsenter --net --target "$pid" "$@"
}

start_bridge() {
    while IFS=: read -r _ controller path; do
        controller=${controller#name=}
        echo "/sys/fs/cgroup/${controller:-unified}${path%/}/rig-$$"
    done </proc/self/cgroup >cgroups
    make_cgroup ""
    make_cgroup bridge
    while read -r group; do
        # By default, all nodes together would get the CPU time of one process on a busy host.
        [ ! -e "$group/cpu.shares" ] || echo 4096 >"$group/cpu.shares"
    done <cgroups
    mkdir -p bridge
    (enter_cgroup bridge; exec setsid unshare --net sleep infinity) &>bridge/log </dev/null &
    echo $! >bridge/pid
    until grep -qx sleep /proc/$!/comm; do
        kill -0 $!
        sleep 0.1
    done
    on_bridge ip link add lan up type bridge
    on_bridge ip address add 192.0.2.254/24 dev lan
}

up() {
    local node=n$1
    [ -e cgroups ] || start_bridge
    make_cgroup "$node"
    # Not below the node's cgroup, whose empty children its systemd removes.
    make_cgroup "commands-$node"
    if [ ! -d "$node" ]; then
        mkdir -p "$node"/{upper,work,root}
        # The container engines' overlays cannot lie on another overlay.
        cp -a ../debian/var "$node"
    fi
    (
        enter_cgroup "$node"
        exec setsid unshare --mount --net --pid --ipc --uts --cgroup --fork "${self%/*}/boot.sh" "$node" "${confined[@]}"
    ) &>"$node/log" </dev/null &
    until pgrep --parent $! --exact systemd >"$node/pid"; do
        kill -0 $! || { cat "$node/log"; exit 1; }
        sleep 0.2
    done
    on_bridge ip link add "$node" type veth peer eth0 address "02:00:00:00:00:0$1" netns "$(<"$node/pid")"
    on_bridge ip link set "$node" master lan up
    run "$1" timeout 300 sh -es "$1" <<'END'
ip address add 192.0.2.$1/24 dev eth0
ip link set eth0 up
ip route add default via 192.0.2.254
# The other nodes' pods.
for other in 1 2 3 4; do [ $other = $1 ] || ip route add 198.18.$other.0/24 via 192.0.2.$other; done
sysctl -q net.ipv4.ip_forward=1
until systemctl -q is-active basic.target 2>/dev/null; do sleep 0.3; done
END
}

run() {
    local pid
    pid=$(pid_of "n$1")
    enter_cgroup "commands-n$1"
    exec nsenter --target "$pid" --mount --net --pid --ipc --uts --cgroup "${confined[@]}" env --chdir=/root "${@:2}"
}

crash() {
    on_bridge ip link delete "n$1"
    remove_cgroup "n$1"
    remove_cgroup "commands-n$1"
}

down() {
    [ ! -e cgroups ] || remove_cgroup ""
    rm -rf n[1-9] bridge cgroups share
}

case ${2:-} in
    up | run | crash | down) "${@:2}" ;;
    *) echo "usage: node.sh DIR up N | run N COMMAND... | crash N | down" >&2; exit 2 ;;
esac
