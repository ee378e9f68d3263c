# "Move to the other site" in docs/operations.md, there and back, while a client writes. Hosts 1 to 3 are the first site, and
# hosts 4 to 6 the second.
. "$CHECKOUT/xtask/manual/production.sh"
. "$CHECKOUT/xtask/manual/membership.sh"
start_production_cluster

endpoints_of() { printf 'https://192.0.2.%s:2379\n' "$@" | paste -sd,; }
point_client_at() { endpoints_of "$@" >endpoints.new && mv endpoints.new endpoints; }
# Writes a new key at a time, and records the keys that the cluster has acknowledged.
write() {
    set +x
    for ((count = 0; ; count++)); do
        [ ! -e stop ] || return 0
        if ETCDCTL_ENDPOINTS=$(<endpoints) etcdctl put "moving/$count" x; then echo "moving/$count" >>acknowledged; fi
        command sleep 0.05
    done
}
has_written() { [ "$(wc -l <acknowledged)" -ge "$1" ]; }
writes_go_on() { eventually has_written $(($(wc -l <acknowledged) + 3)); }

# move STANDBY "NEW HOSTS" "OLD HOSTS" "OLD NAMES": steps 1 to 4. The first of the new hosts runs the standby.
move() {
    local n
    name=$1 follow docs/operations.md "Move to the other site" 1
    writes_go_on
    for n in ${2#* }; do add_voter $n; done
    has_voters 6
    writes_go_on
    ETCDCTL_ENDPOINTS=$(endpoints_of $2 $3)
    name=$1 follow docs/operations.md "Move to the other site" 2
    writes_go_on
    ETCDCTL_ENDPOINTS=$(endpoints_of $2)
    point_client_at $2
    old=$4 follow docs/operations.md "Move to the other site" 3
    for n in $3; do
        eventually has_exited "$(<host$n/pid)"
        rm host$n/pid
    done
    has_voters 3
    writes_go_on
}

prepare_host 4 standby1
for n in 5 6; do prepare_host $n m$n; done
touch acknowledged
point_client_at 1 2 3
write >writer.log 2>&1 &
writer=$!
add_learner 4 standby1

move standby1 "4 5 6" "1 2 3" "m1 m2 m3"
sed -i 's/^name:.*/name: standby2/' host1/etc/etcd/etcd.conf.yml
add_learner 1 standby2
move standby2 "1 2 3" "4 5 6" "standby1 m5 m6"

touch stop
wait $writer
for n in 1 2 3; do
    at $n eventually etcdctl get moving/ --prefix --keys-only >stored
    exits 1 grep -vxFf stored acknowledged
done
wc -l acknowledged
