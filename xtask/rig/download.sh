#!/usr/bin/env bash
# Downloads the nodes' Debian to $RIG/debian, and further programs to $RIG/tools, unless they are there.
# Installs nothing on the host.
set -eu
cd "${RIG:?}"

packages=(systemd systemd-sysv dbus procps iproute2 iptables nftables conntrack curl jq openssl ca-certificates adduser
    busybox-static catatonit containerd runc containernetworking-plugins docker.io)
tools=(kubernetes-{client,node,server}"=1.34.3" kubernetes-helm=4.2.0 coredns=1.8.4 docker-compose=5.5.1)
# These would act on the host's kernel, or start work unasked.
masked_units=(systemd-{sysctl,binfmt,modules-load,pstore,random-seed,remount-fs,logind}.service e2scrub_reap.service
    systemd-journald-audit.socket getty.target timers.target proc-sys-fs-binfmt_misc.{automount,mount}
    sys-kernel-{config,debug,tracing}.mount sys-fs-fuse-connections.mount dev-hugepages.mount)

if [ ! -d debian ]; then
    echo "rig: downloading Debian"
    rm -rf debian.new
    unshare --mount mmdebstrap --quiet --variant=apt --dpkgopt=force-unsafe-io --include="${packages[*]}" \
        --chrooted-customize-hook='cd /srv && apt-get -qq download etcd-server etcd-client' bookworm debian.new
    chroot debian.new systemctl --quiet mask "${masked_units[@]}"
    chroot debian.new systemctl --quiet disable docker.service docker.socket containerd.service
    printf '[Journal]\nReadKMsg=no\nAudit=\nStorage=volatile\n' >debian.new/etc/systemd/journald.conf
    truncate --size=0 debian.new/etc/{apt/sources.list,machine-id}
    echo nameserver 127.0.0.1 >debian.new/etc/resolv.conf
    mv debian.new debian
fi

if ! grep -sqxF "${tools[*]}" tools/versions; then
    echo "rig: downloading Kubernetes, Helm and Compose"
    rm -rf tools
    micromamba create -qy -p "$RIG/tools" -c conda-forge "${tools[@]}"
    echo "${tools[*]}" >tools/versions
fi
