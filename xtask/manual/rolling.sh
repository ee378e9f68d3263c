# Adds to production.sh what the rolling restarts of docs/moving.md and docs/engines.md share: other binaries for a host, and a client
# that writes meanwhile.
. "$CHECKOUT/xtask/manual/production.sh"

# set_binaries N DIRECTORY: takes effect when host N next starts its member.
set_binaries() { ln -sfn "$2" "$top/host$1/bin"; }
# runs N DIRECTORY: checks which binary the member of host N runs.
runs() { [ "/proc/$(<"$top/host$1/pid")/exe" -ef "$2/etcd" ]; }

write() {
    set +x
    local n=0
    until [ -e enough ]; do
        n=$((n + 1))
        if "$1/etcdctl" put load/$n value; then echo load/$n >>acknowledged; fi
        command sleep 0.05
    done
}
# start_writer DIRECTORY: writes keys with the etcdctl in that directory.
start_writer() {
    write "$1" >writer.log 2>&1 &
    writer=$!
    eventually test -s acknowledged
}
# Stops the writer. Every member must have all acknowledged keys, and the same hash.
check_writes() {
    local n revision
    touch enough
    wait $writer
    revision=$(etcdctl put last yes -w fields | awk '/"Revision"/ {print $3}')
    all_have last yes
    for n in 1 2 3; do
        ETCDCTL_ENDPOINTS=https://192.0.2.$n:2379 etcdctl get load/ --prefix --keys-only >stored
        exits 1 grep -vxFf stored acknowledged
    done
    etcdctl endpoint hashkv --rev "$revision" -w fields | grep '"Hash"' >hashes
    [ "$(wc -l <hashes)" = 3 ]
    [ "$(sort -u hashes | wc -l)" = 1 ]
    ETCDCTL_CERT=app.crt ETCDCTL_KEY=app.key has /app/greeting hello
}
