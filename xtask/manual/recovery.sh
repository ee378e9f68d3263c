# docs/recovery.md, except for the archive, and the change of all addresses to which it refers.
. "$CHECKOUT/xtask/manual/production.sh"
. "$CHECKOUT/xtask/manual/membership.sh"
start_production_cluster
etcdctl put state saved
all_have state saved
at 1 follow docs/recovery.md "Save a backup"
etcdutl snapshot restore backup.db --data-dir test.etcd
etcdctl put state later
all_have state later

crash 2
crash 3
force_new_cluster 1
eventually etcdctl put alone yes
dropped_members_are_explained() { etcdctl doctor --sample-time 1s | grep 'cannot return with its data'; }
eventually dropped_members_are_explained
for n in 2 3; do add_voter $n; done
all_have state later
all_have alone yes

before=$(current_revision)
for n in 1 2 3; do
    cp backup.db m$n
    on $n docs/recovery.md "Restore a backup" 1
done
for n in 1 2 3; do on $n docs/recovery.md "Restore a backup" 2; done
all_are_healthy
all_have state saved
has alone ""
[ "$(current_revision)" -gt "$before" ]
ETCDCTL_CERT=app.crt ETCDCTL_KEY=app.key has /app/greeting hello

# Host N moves to 192.0.2.1N. The members keep their ids and the history.
ids=$(etcdctl member list | cut -d, -f1)
before=$(current_revision)
etcdctl put state moved
members=m1=https://192.0.2.11:2380,m2=https://192.0.2.12:2380,m3=https://192.0.2.13:2380
for n in 1 2 3; do
    enter $n sh -ec "ip address del 192.0.2.$n/24 dev eth0; ip address add 192.0.2.1$n/24 dev eth0"
done
for n in 1 2 3; do
    name=m$n old=192.0.2.$n address=192.0.2.1$n
    follow docs/operations.md "Prepare a host" 1
    on $n docs/operations.md "Change all addresses at once"
done
export ETCDCTL_ENDPOINTS=https://192.0.2.11:2379,https://192.0.2.12:2379,https://192.0.2.13:2379
is_listed() { etcdctl member list | grep -F "m$1, https://192.0.2.1$1:2380, https://192.0.2.1$1:2379, false"; }
for n in 1 2 3; do
    eventually is_listed $n
    at 1$n eventually has state moved
done
has state saved --rev "$before"
[ "$(etcdctl member list | cut -d, -f1)" = "$ids" ]
