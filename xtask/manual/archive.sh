# The archive in docs/recovery.md: deleted keys come back from it, and so does a cluster that has lost all disks.
. "$CHECKOUT/xtask/manual/production.sh"
. "$CHECKOUT/xtask/manual/membership.sh"
start_production_cluster
archive=file://$top/archive
for n in 1 2 3; do
    on $n docs/recovery.md "Continuous backups" 1
    restart $n
done

is_archived() { etcdutl archive restore "$archive" --to-revision "$1" --output probe.db; }
has_passed() { [ "$(date +%s)" -ge "$1" ]; }
for key in namespaces/shop pods/shop/web example.org/carts/shop/one events/shop/started pods/other/web; do
    etcdctl put /registry/$key old
done
eventually is_archived "$(current_revision)"
# A restore to a time is exact only to two seconds.
moment=$(($(date +%s) + 3))
eventually has_passed $((moment + 3))
etcdctl del /registry/ --prefix
eventually is_archived "$(current_revision)"
follow docs/recovery.md "Continuous backups" 2 >printed
grep "all objects are intact" printed

time=$(date -Iseconds -d @$moment)
follow docs/recovery.md "Point-in-time restore"
follow docs/recovery.md "A deleted Kubernetes namespace"
for key in namespaces/shop pods/shop/web example.org/carts/shop/one; do has /registry/$key old; done
for key in events/shop/started pods/other/web; do has /registry/$key ""; done

before=$(current_revision)
for n in 1 2 3; do
    crash $n
    rm -r host$n/var/lib/etcd
    cp backup.db m$n
done
for n in 1 2 3; do on $n docs/recovery.md "Restore a backup" 2; done
all_are_healthy
all_have /registry/pods/other/web old
[ "$(current_revision)" -gt "$before" ]
