# docs/enabling-tls.md, the backup script of docs/cluster.md, and the recipes of docs/recovery.md.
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
is_healthy() { follow docs/enabling-tls.md "Enable TLS on a running cluster"; }
is_healthy
for n in 1 2 3; do
    on $n docs/enabling-tls.md "1. Give the members their certificates"
    is_healthy
done
for n in 1 2 3; do
    on $n docs/enabling-tls.md "2. Switch the peers" 1
    eventually etcdctl put without m$n
    name=m$n follow docs/enabling-tls.md "2. Switch the peers" 2
    on $n docs/enabling-tls.md "2. Switch the peers" 3
    is_healthy
done
follow docs/enabling-tls.md "3. Switch the clients"
for n in 1 2 3; do
    on $n docs/enabling-tls.md "4. Turn plain HTTP off"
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

crash 2
crash 3
on 1 docs/recovery.md "Continue from a survivor" 1
on 1 docs/recovery.md "Continue from a survivor" 2
exits 1 grep force-new-cluster host1/etc/etcd/etcd.conf.yml
eventually etcdctl put alone yes
dropped_members_are_explained() { etcdctl doctor --sample-time 1s | grep 'cannot return with its data'; }
eventually dropped_members_are_explained
follow docs/operations.md "Add and remove members"
for n in 2 3; do
    name=m$n address=192.0.2.$n
    follow docs/recovery.md "Grow back to three members" 1 >added
    members=$(sed -n 's/^ETCD_INITIAL_CLUSTER="\(.*\)"/\1/p' added)
    on $n docs/recovery.md "Grow back to three members" 2
    follow docs/recovery.md "Grow back to three members" 3
done
all_have state later
all_have alone yes

revision() { etcdctl get state -w fields | awk '/"Revision"/ {print $3}'; }
before=$(revision)
for n in 1 2 3; do
    cp backup.db m$n
    on $n docs/recovery.md "Restore three members" 1
done
for n in 1 2 3; do on $n docs/recovery.md "Restore three members" 2; done
is_healthy
all_have state saved
has alone ""
[ "$(revision)" -gt "$before" ]
ETCDCTL_CERT=app.crt ETCDCTL_KEY=app.key has /app/greeting hello
