#!/usr/bin/env bash
# Exits with 2, and says why, if this host cannot run the rig.
set -eu
PATH=$PATH:/usr/sbin:/sbin

refuse() {
    echo "this host cannot run the rig: $*" >&2
    exit 2
}

[ "$(id -u)" = 0 ] || refuse "it needs root"
[ -e /sys/fs/cgroup/pids/tasks ] ||
    refuse "it needs cgroup v1; use a virtual machine booted with systemd.unified_cgroup_hierarchy=0"
[ -w /sys/fs/cgroup/pids ] || refuse "the cgroups are read-only"
for tool in mmdebstrap micromamba dpkg-scanpackages unshare nsenter setpriv flock ip pgrep; do
    command -v $tool >/dev/null || refuse "$tool is not installed"
done
grep -qw overlay /proc/filesystems || refuse "the kernel has not loaded overlayfs"
unshare --mount --net --pid --ipc --uts --cgroup --fork sh -ec 'ip link add type bridge; ip link add type veth' ||
    refuse "it cannot create namespaces with a bridge and a veth pair"
