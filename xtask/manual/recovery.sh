# docs/recovery.md, on a cluster of three of our members.
OLD=$NEW
follow docs/moving.md "A cluster to practise on"
export ETCDCTL_ENDPOINTS=127.0.0.1:2379
follow docs/recovery.md "Save a backup"
etcdctl put later yes

stop 3
follow docs/operations.md "Add and remove members"
follow docs/recovery.md "Replace a member"
ETCD_INITIAL_CLUSTER_STATE=existing start 3 "$NEW"
ETCDCTL_ENDPOINTS=127.0.0.3:2379 eventually has later yes

kill -9 "${pid[@]}"
wait
follow docs/recovery.md "After losing the quorum"
ETCD_FORCE_NEW_CLUSTER=true start 1 "$NEW"
healthy
has later yes
stop 1

follow docs/recovery.md "Restore a backup"
etcd --name m1 --data-dir restored.etcd 2>restored.log &
healthy
has greeting hello
has later ""
