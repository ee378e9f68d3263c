#!/usr/bin/env bash
# boot.sh NAME WRAPPER...: mounts a node's file systems in its new namespaces, and becomes its systemd.
set -eu
[ $$ = 1 ] || { echo "run this by: node.sh DIR up N" >&2; exit 2; }
node=$1

mount -t overlay -o "lowerdir=../debian,upperdir=$node/upper,workdir=$node/work" root "$node/root"
mount --bind "$node/var" "$node/root/var"
mount --mkdir --bind -o ro share "$node/root/share"
mount --mkdir --bind -o ro ../tools/bin "$node/root/tools"
cd "$node/root"

# Of the kernel's settings, only those of the network belong to the node.
mount -t proc proc proc
mount --bind proc/sys/net proc/sys/net
mount --rbind proc/sys proc/sys
mount -o remount,bind,ro proc/sys
[ ! -e proc/sysrq-trigger ] || mount --bind -o ro proc/sysrq-trigger proc/sysrq-trigger
mount -t sysfs -o ro sys sys

mount -t tmpfs -o mode=755 cgroup sys/fs/cgroup
while IFS=: read -r _ controller _; do
    case $controller in
        "") mount --mkdir -t cgroup2 cgroup sys/fs/cgroup/unified ;;
        name=*) mount --mkdir -t cgroup -o "none,$controller" cgroup "sys/fs/cgroup/${controller#name=}" ;;
        *) mount --mkdir -t cgroup -o "$controller" cgroup "sys/fs/cgroup/$controller" ;;
    esac
done <proc/self/cgroup

mount -t tmpfs -o mode=755 dev dev
cp -a /dev/{null,zero,full,random,urandom,tty} dev
mount --mkdir -t devpts -o newinstance,ptmxmode=666 pts dev/pts
ln -s pts/ptmx dev/ptmx
ln -s null dev/kmsg

# A kubelet insists on these values, so plain files mask the host's.
for setting in vm/{overcommit_memory=1,panic_on_oom=0} kernel/{panic=10,panic_on_oops=1} \
    kernel/keys/{root_maxkeys=1000000,root_maxbytes=25000000}; do
    echo "${setting#*=}" >"dev/.${setting##*/}"
    mount --bind -o ro "dev/.${setting##*/}" "proc/sys/${setting%=*}"
done

echo "$node" >etc/hostname
echo 127.0.0.1 localhost >etc/hosts
for n in {1..9}; do echo "192.0.2.$n n$n"; done >>etc/hosts

mkdir -p host
pivot_root . host
hash -r
umount --lazy /host
mount --make-rshared /
exec "${@:2}" /lib/systemd/systemd
