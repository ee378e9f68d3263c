# "Two servers and an arbiter" in docs/operations.md. Host 3 is the arbiter.
. "$CHECKOUT/xtask/manual/production.sh"
. "$CHECKOUT/xtask/manual/membership.sh"
start_production_cluster
on 3 docs/operations.md "Two servers and an arbiter"
for n in 1 2 3; do
    on $n docs/operations.md Autopilot
    restart $n
done
export ETCDCTL_ENDPOINTS=https://192.0.2.1:2379,https://192.0.2.2:2379
leads() { curl -s http://192.0.2.$1:2381/metrics | grep -x 'etcd_server_is_leader 1'; }
a_server_leads() { leads 1 || leads 2; }

# The servers do not need the arbiter's answers.
eventually a_server_leads
kill -STOP "$(<host3/pid)"
eventually etcdctl put state "without the arbiter"
kill -CONT "$(<host3/pid)"

# Server 2 misses a write, and then server 1 fails. Only the arbiter has that write, so it must lead.
crash 2
at 1 eventually etcdctl put state "without server 2"
crash 1
host=2 systemctl start etcd
eventually leads 2
at 2 eventually has state "without server 2"
eventually grep "leader-priority is -1, and the successor's 0" host3/log

host=1 systemctl start etcd
all_have state "without server 2"
