# docs/moving.md: a production cluster of official members migrates and rolls back by the recipe for systemd, beside a client that writes.
. "$CHECKOUT/xtask/manual/rolling.sh"

# The hosts' unit is ours without `check-config`, which official etcd lacks. `daemon-reload` reads the recipe's override.
eval "packaged_$(declare -f unit_command)"
eval "packaged_$(declare -f systemctl)"
unit_command() { [ "$1" = ExecStartPre ] || packaged_unit_command "$1"; }
systemctl() {
    local override=$top/host$host/etc/systemd/system/etcd.service.d/oxetcd.conf
    case $1 in
    show) cat "$top/host$host/pid" ;;
    daemon-reload)
        set_binaries "$host" "$OLD"
        [ ! -e "$override" ] || set_binaries "$host" "$(sed -n 's|^ExecStart=\(.*\)/etcd .*|\1|p' "$override")"
        ;;
    *) packaged_systemctl "$@" ;;
    esac
}
relocate() { sed -E "s#/(etc/etcd|var/lib/etcd|etc/systemd|opt/oxetcd)#$top/host$1&#g"; }

for n in 1 2 3; do set_binaries $n "$OLD"; done
start_production_cluster
for n in 1 2 3; do runs $n "$OLD"; done
has_cluster_version() { curl -s --noproxy '*' --cacert ca.crt --cert root.crt --key root.key https://192.0.2.1:2379/version | grep '"etcdcluster":"3\.[5-7]'; }
eventually has_cluster_version
start_writer "$OLD"

mkdir oxetcd-0
ln -s "$NEW" oxetcd-0/bin
for n in 1 2 3; do
    tar -czf m$n/oxetcd-0.tar.gz oxetcd-0
    on $n docs/moving.md systemd 1
done
for n in 1 2 3; do
    on $n docs/moving.md systemd 2
    runs $n "$NEW"
    eventually etcdctl put moved m$n
done
follow docs/moving.md "Check the result"
all_have moved m3

etcdctl doctor --move --sample-time 1s >findings || true
grep 'A rollback to etcd is possible' findings
for n in 1 2 3; do
    on $n docs/moving.md systemd 3
    runs $n "$OLD"
done
all_have moved m3
check_writes
