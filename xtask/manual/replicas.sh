# "Replicas" in docs/operations.md, and a Kubernetes API server that knows only the replica.
. "$CHECKOUT/xtask/manual/production.sh"
. "$CHECKOUT/xtask/manual/membership.sh"
start_production_cluster

for n in 1 2 3; do
    on $n docs/operations.md Replicas 1
    all_are_healthy
done
prepare_host 4 m4
on 4 docs/operations.md Replicas 2
add_learner 4 m4
at 4 etcdctl put state replicated
all_have state replicated
etcdctl endpoint health --cluster 2>&1 | grep '192.0.2.4:2379 is healthy'
etcdctl member promote "$(id_of m4)" 2>&1 | grep 'a replica cannot be promoted'
# A starved machine may cause other findings.
etcdctl doctor --sample-time 1s --learner-age 1s >findings || true
grep -E '^[A-Z]+: .* \(4 members' findings
exits 1 grep -i learner findings

needs kube-apiserver
openssl ecparam -name prime256v1 -genkey -noout -out accounts.key
echo token,admin,1,system:masters >tokens.csv
kube-apiserver --etcd-servers=https://192.0.2.4:2379 --etcd-cafile=ca.crt --etcd-certfile=root.crt --etcd-keyfile=root.key \
    --cert-dir=certs --bind-address=127.0.0.1 --advertise-address=192.0.2.100 --token-auth-file=tokens.csv \
    --service-account-key-file=accounts.key --service-account-signing-key-file=accounts.key --service-account-issuer=test \
    --service-cluster-ip-range=10.8.0.0/24 2>api.log &
api() { curl -sfkN -H 'Authorization: Bearer token' "https://127.0.0.1:6443$1" "${@:2}"; }
maps=/api/v1/namespaces/default/configmaps
create() { api $maps -H 'Content-Type: application/json' -d '{"metadata": {"name": "'$1'"}}'; }
eventually api /readyz
eventually create before
api "$maps?watch=true" >events &
eventually grep -q '"name":"before"' events

# The first write after the leader's death succeeds, and the open watch reports it.
leader=$(etcdctl endpoint status | awk -F', ' '$9 == "true" {print $1}' | sed -E 's/.*\.([0-9]+):2379/\1/')
crash "${leader:?}"
create after
eventually grep -q '"name":"after"' events
api $maps/before
api /readyz
