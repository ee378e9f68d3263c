# "Autopilot" in docs/operations.md.
. "$CHECKOUT/xtask/manual/production.sh"
. "$CHECKOUT/xtask/manual/membership.sh"
start_production_cluster
for n in 1 2 3; do
    on $n docs/operations.md Autopilot
    restart $n
done

before=$(id_of m3)
crash 3
rm -r host3/var/lib/etcd
host=3 systemctl start etcd
at 3 eventually has /app/greeting hello
eventually has_voters 3
[ "$(id_of m3)" != "$before" ]

prepare_host 4 m4
host=4 systemctl start etcd
eventually has_voters 4
at 4 eventually has /app/greeting hello
remove_member 4
eventually has_exited "$(<host4/pid)"
has_voters 3
