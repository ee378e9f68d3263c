# Three members of Debian's package move over and back: first in their own unit, and then with our package.
stages=(set_up rehearse override_unit remove_override replace_package hang_up crash_all reinstall_debians install_anew)
cluster=n1=http://192.0.2.1:2380,n2=http://192.0.2.2:2380,n3=http://192.0.2.3:2380

write() { on "$1" /share/official/etcdctl put "$2" value; }
stored() { on "$1" /share/official/etcdctl get "" --prefix --keys-only; }
healthy() { on "$1" etcdctl endpoint health --cluster; }

# Debian 12 has etcd 3.4, which is too old to move, so its packages get newer programs.
make_repository() {
    mkdir share/apt
    for package in server:etcd client:etcdctl; do
        dpkg-deb --raw-extract ../debian/srv/etcd-"${package%:*}"_*.deb share/unpacked
        cp "share/official/${package#*:}" share/unpacked/usr/bin
        dpkg-deb -Znone --build share/unpacked share/apt
        rm -r share/unpacked
    done
    (cd share/apt && dpkg-scanpackages . >Packages)
}

set_up() {
    make_repository
    for n in 1 2 3; do
        new_node $n
        put $n /etc/apt/sources.list <<<'deb [trusted=yes] file:/share/apt ./'
        put $n /etc/default/etcd <<END
ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379
ETCD_ADVERTISE_CLIENT_URLS=http://192.0.2.$n:2379
ETCD_LISTEN_PEER_URLS=http://192.0.2.$n:2380
ETCD_INITIAL_ADVERTISE_PEER_URLS=http://192.0.2.$n:2380
ETCD_INITIAL_CLUSTER=$cluster
END
        on $n apt-get update
    done
    # An installation starts the member, and waits for a quorum.
    at_once on apt-get install -y -o DPkg::Options::=--force-confold etcd-server etcd-client
    eventually has_cluster_version 1 127.0.0.1:2379
}

rehearse() {
    for n in 1 2 3; do follow $n moving.md systemd 1; done
}

override_unit() {
    for n in 1 2 3; do
        follow $n moving.md systemd 2
        runs oxetcd $n 127.0.0.1:2379
    done
}

remove_override() {
    for n in 1 2 3; do
        follow $n moving.md systemd 3
        runs official $n 127.0.0.1:2379
    done
}

replace_package() {
    for n in 1 2 3; do
        # The reader's translation of the variables: ETCD_A_B=c becomes a-b: c.
        {
            printf 'name: n%s\ndata-dir: /var/lib/etcd/default\n' $n
            on $n sed -E 's/^ETCD_([A-Z_]+)=/\L\1: /; y/_/-/' /etc/default/etcd
        } | put $n etcd.conf.yml
        follow $n moving.md "Debian's package" 1
        runs oxetcd $n 127.0.0.1:2379
    done
}

has_restarted() { [ "$(on 1 systemctl show --property NRestarts --value etcd)" = 1 ]; }

hang_up() {
    on 1 systemctl kill --signal HUP etcd
    eventually has_restarted
    eventually healthy 1
}

crash_all() {
    for n in 1 2 3; do node crash $n; done
    for n in 1 2 3; do node up $n; done
    eventually healthy 1
}

reinstall_debians() {
    for n in 1 2 3; do
        follow $n moving.md "Debian's package" 2
        runs official $n 127.0.0.1:2379
        on $n systemctl is-enabled etcd
    done
}

install_anew() {
    new_node 4
    follow 4 installing.md "Debian package" 1
    on 4 sed -i 's|^#data-dir:.*|data-dir: /var/lib/etcd|' /etc/etcd/etcd.conf.yml
    follow 4 installing.md "Starting the service" 1
    write 4 installed
    on 4 systemctl restart etcd
    stored 4 | grep -x installed
}
