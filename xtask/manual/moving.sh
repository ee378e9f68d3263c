# docs/moving.md: three official members migrate and roll back, beside a client that writes.
all_run() { for m in 1 2 3; do [ "/proc/${pid[$m]}/exe" -ef "$1/etcd" ]; done; }
write() {
    set +x
    local n=0
    until [ -e enough ]; do
        n=$((n + 1))
        if "$OLD/etcdctl" put load/$n value; then echo load/$n >>acknowledged; fi
        sleep 0.05
    done
}

follow docs/moving.md "A cluster to practise on"
all_run "$OLD"
write >writer.log 2>&1 &
writer=$!

follow docs/moving.md "Migrate the practice cluster"
all_run "$NEW"
has greeting hello
etcdctl put moved yes

follow docs/moving.md "Roll back to etcd"
all_run "$OLD"
touch enough
wait $writer

[ -s acknowledged ]
revision=$(etcdctl put back yes -w fields | awk '/"Revision"/ {print $3}')
for m in 1 2 3; do
    ETCDCTL_ENDPOINTS=127.0.0.$m:2379
    has moved yes
    etcdctl get load/ --prefix --keys-only >stored
    exits 1 grep -vxFf stored acknowledged
    etcdctl endpoint hashkv --rev "$revision" -w fields | grep '"Hash"' >>hashes
done
[ "$(sort -u hashes | wc -l)" = 1 ]
