# docs/proxies.md on the production cluster, and the contexts and the discovery service of docs/cluster.md.
. "$CHECKOUT/xtask/manual/production.sh"
start_production_cluster

follow docs/proxies.md "TCP gateway" 1
for n in 1 2 3; do on $n docs/security.md "Replacing certificates" 2; done
follow docs/proxies.md "TCP gateway" 2
has through gateway

follow docs/security.md "Passwords and tokens"
follow docs/security.md "Certificates and reverse proxies"
follow docs/proxies.md "gRPC proxy" >printed
grep -x hello printed
through_proxy() { ETCDCTL_ENDPOINTS=https://127.0.0.1:23791 "$@"; }
etcdctl user grant-role alice app
through_proxy etcdctl --user "alice:$(<alice.password)" put color blue
has /app/color blue
# Root's certificate is no login behind the proxy.
through_proxy exits 1 etcdctl get color
curl -fsS --cacert ca.crt --cert root.crt --key root.key https://127.0.0.1:23791/proxy/metrics | grep ^etcd_grpc_proxy_cache

follow docs/proxies.md "The v2 API" >printed
grep '"action":"get".*"value":"two"' printed
ETCDCTL_API=2 etcdctl --ca-file ca.crt --cert-file root.crt --key-file root.key ls / | grep -x /foo
follow docs/proxies.md "Copy the keys to v3"
has /foo two

# Prints the first `yaml` block after a heading of docs/cluster.md.
settings() { sed -n "/^#* $1\$/,/^\`\`\`\$/p" "$CHECKOUT/docs/cluster.md" | sed '1,/^```yaml$/d; $d'; }
export XDG_CONFIG_HOME=$PWD/config
mkdir -p config/etcdctl/prod
cp ca.crt root.crt root.key config/etcdctl/prod
settings Contexts >config/etcdctl/contexts.yaml
unset ETCDCTL_ENDPOINTS ETCDCTL_CACERT ETCDCTL_CERT ETCDCTL_KEY
has /app/color blue --context prod
ETCDCTL_CONTEXT=prod has /app/color blue

# The hosts bootstrap a second cluster, with a discovery service on the reader's machine.
registry=http://192.0.2.100:2379
etcd --name registry --listen-client-urls $registry --advertise-client-urls $registry 2>registry.log &
eventually etcdctl --endpoints $registry put /_etcd/registry/my-token/_config/size 3
for n in 1 2 3; do crash $n; done
for n in 1 2 3; do
    rm -r host$n/var/lib/etcd
    sed -i '/^initial-cluster:/d' m$n/etcd.conf.yml
    settings "Discovery service" >>m$n/etcd.conf.yml
    on $n docs/cluster.md "Start the members" 1
done
follow docs/cluster.md "Start the members" 2
etcdctl put found yes
all_have found yes
