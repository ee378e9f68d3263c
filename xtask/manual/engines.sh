# docs/engines.md: three members change their engine, and change it back.
OLD=$NEW
follow docs/moving.md "A cluster to practise on"
all_use() { for m in 1 2 3; do curl -s 127.0.0.$m:2379/metrics | grep "^oxetcd_engine_info{engine=\"$1\"}"; done; }
all_use bolt

follow docs/engines.md "A running cluster"
all_use lmdb
etcdctl put swapped yes

sed -i 's/^engine=lmdb/engine=bolt/' typed.sh
. ./typed.sh
all_use bolt
for m in 1 2 3; do
    ETCDCTL_ENDPOINTS=127.0.0.$m:2379
    has greeting hello
    has swapped yes
done
