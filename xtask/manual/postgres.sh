# docs/postgres.md, on the production cluster. PostgreSQL listens on 192.0.2.9, in the script's own network namespace.
needs psql setpriv
pg_bin=$(printf '%s\n' /usr/lib/postgresql/*/bin | sort -V | tail -n 1)
[ -x "$pg_bin/initdb" ] || skip "PostgreSQL is not installed"
# PostgreSQL refuses to run as root, and a user namespace has no other user.
as_nobody() { setpriv --reuid 65534 --regid 65534 --clear-groups "$@"; }
as_nobody true || skip "PostgreSQL needs a user other than root"
. "$CHECKOUT/xtask/manual/production.sh"

follow docs/cluster.md "Create a certificate authority"
follow docs/cluster.md "Issue certificates for the members"
follow docs/cluster.md "Write the settings"

ip address add 192.0.2.9/24 dev lan
cp ca.crt db-ca.crt
chmod 711 .
mkdir pg
issue pg/server database subjectAltName=IP:192.0.2.9
command chown -R 65534:65534 pg
as_nobody "$pg_bin/initdb" --no-sync --username postgres "$top/pg/data"
printf '%s\n' "hostssl all etcd all scram-sha-256" "host all postgres,k3s all trust" >pg/data/pg_hba.conf
as_nobody "$pg_bin/postgres" -D "$top/pg/data" -h 192.0.2.9 -k "" -c ssl=on \
    -c ssl_cert_file="$top/pg/server.crt" -c ssl_key_file="$top/pg/server.key" 2>postgres.log &
sql() { psql -X -v ON_ERROR_STOP=1 --host 192.0.2.9 --username postgres "$@"; }
eventually sql -c SELECT

follow docs/postgres.md "Set up a cluster" 1
for n in 1 2 3; do
    relocate $n <m$n/etcd.conf.yml >relocated.yml
    mv relocated.yml m$n/etcd.conf.yml
    on $n docs/postgres.md "Set up a cluster" 2
    on $n docs/cluster.md "Start the members" 1
done
follow docs/cluster.md "Start the members" 2
for n in 1 2 3; do on $n docs/cluster.md "Start the members" 3; done
follow docs/cluster.md "Add users"
all_have /app/greeting hello

stop_all() { for host in 1 2 3; do systemctl stop etcd; done; }
# Follows "Restore a backup", whose new schema always has the same name.
restore() {
    sql etcd -c "DROP SCHEMA IF EXISTS restored CASCADE"
    follow docs/postgres.md "Restore a backup" 1
    for n in 1 2 3; do on $n docs/postgres.md "Restore a backup" 2; done
}
first=https://192.0.2.1:2379

# One member serves without a quorum.
crash 2
crash 3
ETCDCTL_ENDPOINTS=$first eventually etcdctl put /alone yes

ETCDCTL_ENDPOINTS=$first etcdctl snapshot save backup.db
ETCDCTL_ENDPOINTS=$first etcdctl del /alone
stop_all
restore
all_have /alone yes

# "After the database went back in time", without a continuous backup.
"$pg_bin/pg_dump" --host 192.0.2.9 --username postgres --clean etcd >dump.sql
lost=$(etcdctl put /lost yes -w fields | awk '/"Revision"/ {print $3}')
stop_all
sql etcd -q -f dump.sql
echo "force-new-cluster: true" >>host1/etc/etcd/etcd.conf.yml
host=1 systemctl start etcd
sed -i /^force-new-cluster/d host1/etc/etcd/etcd.conf.yml
for n in 2 3; do host=$n systemctl start etcd; done
all_have /alone yes
has /lost ""
[ "$(etcdctl get /lost -w fields | awk '/"Revision"/ {print $3}')" -gt "$lost" ]

sql -c "CREATE ROLE k3s LOGIN" -c "CREATE DATABASE k3s OWNER k3s"
psql -X postgres://k3s@192.0.2.9/k3s -c "CREATE TABLE kine (id bigint, name text, deleted int, lease int, value bytea);
    INSERT INTO kine VALUES (1, '/registry/a', 0, 0, 'old'), (2, '/registry/a', 0, 0, 'new')"
sed -n '/^## From kine/,$p' "$CHECKOUT/docs/postgres.md" | awk '/^```/ { fences++; next } fences == 1' >kine.sql
(
    unset "${!ETCDCTL_@}"
    follow docs/postgres.md "From kine"
)
stop_all
restore
all_have /registry/a new
follow docs/cluster.md "Add users"
