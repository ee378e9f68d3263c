# docs/operations.md, except for "Autopilot", "Replicas", "Two servers and an arbiter" and "Move to the other site".
. "$CHECKOUT/xtask/manual/production.sh"
. "$CHECKOUT/xtask/manual/membership.sh"
start_production_cluster
follow docs/operations.md "Check a cluster"

# The first setting is for "Two sites".
for n in 1 2 3; do
    echo 'max-learners: 2' >>host$n/etc/etcd/etcd.conf.yml
    restart $n
    echo 'quota-backend-bytes: 4000000' >>host$n/etc/etcd/etcd.conf.yml
    on $n docs/operations.md "Change a setting" 1
    eventually grep 'reloaded the configuration file.*quota-backend-bytes' host$n/log
done

is_full() { head -c 500000 /dev/zero | etcdctl put filler 2>&1 | grep 'database space exceeded'; }
eventually is_full
etcdctl alarm list | grep NOSPACE
etcdctl del filler
follow docs/operations.md Quota
etcdctl get filler --rev $((revision - 1)) 2>&1 | grep "has been compacted"
etcdctl put state first
follow docs/operations.md Defragmentation
[ -z "$(etcdctl alarm list)" ]

prepare_host 4 m4
add_voter 4
has_voters 4
at 4 eventually has state first

enter 4 ip address add 192.0.2.9/24 dev eth0
enter 4 ip route replace 192.0.2.0/24 dev eth0 src 192.0.2.9
name=m4 old=192.0.2.4 address=192.0.2.9
follow docs/operations.md "Prepare a host" 1
follow docs/operations.md "Change a member's address" 1
on 4 docs/operations.md "Change a member's address" 2
etcdctl put state moved
at 9 eventually has state moved
etcdctl member list | grep -F 'm4, https://192.0.2.9:2380, https://192.0.2.9:2379'

remove_member 4
eventually has_exited "$(<host4/pid)"
has_voters 3

prepare_host 5 standby1
add_learner 5 standby1
follow docs/operations.md "Two sites" | grep -F https://192.0.2.5:2379
etcdctl endpoint health --cluster 2>&1 | grep '192.0.2.5:2379 is unhealthy'

# A voter can be replaced beside the standby.
before=$(id_of m3)
on 3 docs/operations.md "Replace a member"
remove_member 3
add_voter 3
[ "$(id_of m3)" != "$before" ]
etcdctl put state replicated
all_have state replicated
at 5 eventually has state replicated --consistency s
# A starved machine may cause other findings.
etcdctl doctor --sample-time 1s --learner-age 1s >findings || true
grep -E '^[A-Z]+: .* \(4 members' findings

# The link between the sites breaks, and the first site goes on alone until it is shut down.
ip link set port5 down
etcdctl put state lost
lost_at=$(current_revision)
at 1 has state lost
host=1 systemctl stop etcd
for n in 2 3; do crash $n; done
ip link set port5 up
force_new_cluster 5
export ETCDCTL_ENDPOINTS=https://192.0.2.5:2379
eventually has state replicated
[ "$(current_revision)" -gt "$lost_at" ]
etcdctl put site second

# An old voter that reaches the new cluster exits, and keeps the lost write.
host=1 systemctl start --no-block etcd
eventually has_exited "$(<host1/pid)"
rm host1/pid
on 1 docs/operations.md "Continue from the standby"
etcdutl export host1/var/lib/etcd state | grep lost
add_voter 1
has_voters 2
at 1 eventually has site second

# Doctor has accepted the standby.
exits 1 grep -iE 'learner|standby1' findings
