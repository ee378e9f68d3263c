# "Enable TLS on a running cluster" of docs/security.md, and the backup script of docs/cluster.md.
. "$CHECKOUT/xtask/manual/production.sh"

follow docs/cluster.md "Create a certificate authority"
follow docs/cluster.md "Issue certificates for the members"
follow docs/cluster.md "Write the settings"

# The cluster begins without TLS, and must end with the page's settings.
for n in 1 2 3; do
    relocate $n <m$n/etcd.conf.yml >host$n/expected.yml
    sed '/^client-transport-security:/,$d; s/https:/http:/g' host$n/expected.yml >m$n/etcd.conf.yml
    on $n docs/cluster.md "Start the members" 1
done
export ETCDCTL_ENDPOINTS=http://192.0.2.1:2379,http://192.0.2.2:2379,http://192.0.2.3:2379
is_healthy() { follow docs/security.md "Security: TLS and authentication"; }
is_healthy
for n in 1 2 3; do
    on $n docs/security.md "1. Give the members their certificates"
    is_healthy
done
for n in 1 2 3; do
    on $n docs/security.md "2. Switch the peers" 1
    eventually etcdctl put without m$n
    name=m$n follow docs/security.md "2. Switch the peers" 2
    on $n docs/security.md "2. Switch the peers" 3
    is_healthy
done
follow docs/security.md "3. Switch the clients"
for n in 1 2 3; do
    on $n docs/security.md "4. Turn plain HTTP off"
    is_healthy
    diff host$n/expected.yml host$n/etc/etcd/etcd.conf.yml
    on $n docs/cluster.md "Start the members" 3
done
all_have without m3
follow docs/cluster.md "Start the members" 2
follow docs/cluster.md "Add users"

# The backup script must pass over its first member while that is cut off.
links_of_m1() { for n in 2 3; do enter 1 ip route "$1" blackhole 192.0.2.$n; done; }
has_no_leader() { curl -s --noproxy '*' "http://192.0.2.$1:2381/metrics" | grep '^etcd_server_has_leader 0'; }
links_of_m1 add
eventually has_no_leader 1
ETCDCTL_ENDPOINTS=https://192.0.2.2:2379 eventually etcdctl put state saved
follow docs/cluster.md "Back up"
cp backups/*.db backup.db
etcdutl export backup.db state | grep saved
links_of_m1 delete
eventually etcdctl put state later
all_have state later
