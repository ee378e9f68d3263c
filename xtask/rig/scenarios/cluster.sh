# Every block of cluster.md, unchanged: its hosts have the addresses of the nodes 1 to 3. Node 4 is the reader's machine.
stages=(set_up add_users save_backup scrape run_doctor guard_peer_port lose_each_host lose_all_disks)
page=$CHECKOUT/docs/cluster.md

# typed TEXT: runs commands in the reader's shell.
typed() { on 4 bash -ec ". ./earlier.sh; $1"; }
# ask N ARGUMENT...: runs etcdctl against one member from a new shell, with the settings that the page has saved.
ask() { on 4 bash -ec ". reader/etcdctl.env; ETCDCTL_ENDPOINTS=https://192.0.2.$1:2379 /share/official/etcdctl ${*:2}"; }
write() { ask "$1" put "$2" value; }
stored() { ask "$1" get load- --prefix --keys-only; }

# This file must follow every block. Only one line of the blocks may have addresses, since the reader replaces only one.
check_page() {
    local followed
    followed=$(grep -oP 'follow \S+ cluster\.md \K"[^"]+" \d' "${BASH_SOURCE[0]}" | sort -u | wc -l)
    [ "$(grep -c '^```sh$' "$page")" = "$followed" ]
    [ "$(sed -n '/^```sh$/,/^```$/p' "$page" | grep -cF 192.0.2.)" = 1 ]
}

# Each block runs in a new shell, which saves its umask, functions and variables for the next block.
new_reader() {
    new_node 4
    follow 4 installing.md Tarball 1
    on 4 mkdir reader
    on 4 touch shell.sh
    remember 4 <<'END'
cd reader
. ~/shell.sh
trap '{ umask -p; declare -f; declare -p $(compgen -v | grep -E "^([a-z]|ETCDCTL_)"); } >~/shell.sh' EXIT
END
}

new_host() {
    new_node "$1"
    follow "$1" installing.md "Debian package" 1
}

set_up() {
    check_page
    new_reader
    at_once new_host
    follow 4 cluster.md "Create a certificate authority" 1
    follow 4 cluster.md "Issue certificates for the members" 1
    follow 4 cluster.md "Write the settings" 1
    for n in 1 2 3; do
        on 4 tar -C reader -c m$n | on $n tar -x
        remember $n <<<"cd m$n"
        follow $n cluster.md "Start the members" 1
    done
    follow 4 cluster.md "Start the members" 2
    for n in 1 2 3; do follow $n cluster.md "Start the members" 3; done
}

as_app() { typed "ETCDCTL_CERT=app.crt ETCDCTL_KEY=app.key etcdctl $*"; }
is_denied() { fails as_app "$@" 2>&1 | grep 'permission denied'; }

add_users() {
    follow 4 cluster.md "Add users" 1
    [ "$(as_app get /app/greeting --print-value-only)" = hello ]
    is_denied put /apple value
    is_denied get / --prefix
    is_denied del load- --prefix
    is_denied user grant-role app root
}

# Runs the script as cron would, and checks the snapshot.
run_backup_script() {
    typed 'rm backups/2*.db'
    on 4 env -i PATH=/usr/local/bin:/usr/bin /root/reader/backup.sh
    typed 'etcdutl snapshot status backups/2*.db'
}

save_backup() {
    follow 4 cluster.md "Back up" 1
    typed 'etcdutl snapshot status backups/*.db'
    typed 'touch -d "6 days ago" backups/recent.db; touch -d "8 days ago" backups/old.db'
    run_backup_script
    typed 'test -e backups/recent.db -a ! -e backups/old.db'
}

scrape() {
    for n in 1 2 3; do
        grep "targets: .*\"192.0.2.$n:2381\"" "$page"
        runs oxetcd 4 192.0.2.$n:2381
    done
}

run_doctor() {
    follow 4 cluster.md "Check the result" 1 | tee findings
    grep '^OK: ' "$page" | diff - findings
}

# reaches_peer N NAME: whether a member's peer port answers the holder of NAME.crt.
reaches_peer() { typed "curl -fsS --cacert ca.crt --cert $2.crt --key $2.key https://192.0.2.$1:2380/members"; }

guard_peer_port() {
    # Differs from the users' certificates only in its common name.
    typed 'issue peer etcd-member extendedKeyUsage=clientAuth'
    for n in 1 2 3; do
        reaches_peer $n peer
        fails reaches_peer $n app
        fails reaches_peer $n root
    done
}

# Each in turn, so that both the leader and the backup script's first choice fail.
lose_each_host() {
    for n in 1 2 3; do
        node crash $n
        eventually as_app put /app/without-m$n value
        run_backup_script
        node up $n
        eventually typed 'etcdctl endpoint health'
    done
}

finds_no_cluster() { on "$1" journalctl --unit etcd --grep 'cannot fetch cluster info'; }

# The members must refuse to start, instead of bootstrapping an empty cluster.
lose_all_disks() {
    at_once on systemctl stop etcd
    at_once on mv /var/lib/etcd /var/lib/etcd.kept
    for n in 1 2 3; do on $n systemctl start --no-block etcd; done
    for n in 1 2 3; do eventually finds_no_cluster $n; done
    at_once on systemctl stop etcd
    at_once on sh -c 'rm -r /var/lib/etcd && mv /var/lib/etcd.kept /var/lib/etcd'
    at_once on systemctl start etcd
}
