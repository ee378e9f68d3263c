# docs/recovery.md, except for the archive.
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
