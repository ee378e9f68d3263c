# Members start and serve with the settings of the compose file and of the static pod. Loopback addresses stand in for
# the containers' networks. The three members of docs/failover.md run first.
needs openssl curl
mkdir failover
(
    cd failover
    follow docs/failover.md "Start three members"
    follow docs/failover.md "Kill the leader" 1 >printed
    grep -x before printed
    killed=127.0.0.1:${leader}2379
    ETCDCTL_ENDPOINTS=$killed exits 1 etcdctl endpoint health --dial-timeout 100ms --command-timeout 200ms
    follow docs/failover.md "Kill the leader" 2
    ETCDCTL_ENDPOINTS=$killed has after failover
    follow docs/failover.md "Stop the members"
    wait
)

for m in 1 2 3; do
    sed -E "s|//m([123]):|//127.0.1.\1:|g; s|0\.0\.0\.0|127.0.1.$m|; s|/var/lib/etcd|m$m|" \
        "$CHECKOUT/packaging/compose.yaml" >m$m.yaml
    env $(grep -o 'ETCD_.*' m$m.yaml) etcd $(grep -o -e "--name=m$m.*" m$m.yaml) 2>m$m.log &
done
eventually etcdctl --endpoints 127.0.1.1:2379 put from compose
for m in 2 3; do eventually has from compose --endpoints 127.0.1.$m:2379; done

follow docs/cluster.md "Create a certificate authority"
for name in server peer; do issue $name $name subjectAltName=IP:127.0.0.1,DNS:localhost; done
sed 's|NODE_IP|127.0.0.2|g; s|/etc/kubernetes/pki/etcd/||; s|/var/lib/etcd|pod|' \
    "$CHECKOUT/packaging/kubeadm-etcd.yaml" >pod.yaml
etcd $(grep -o -e '--.*' pod.yaml) 2>pod.log &
probes=$(sed -nE 's|.*httpGet: \{host: (.*), port: (.*), path: (.*)\}|http://\1:\2\3|p' pod.yaml)
[ -n "$probes" ]
for probe in $probes; do eventually curl -fsS "$probe"; done
export ETCDCTL_ENDPOINTS=https://127.0.0.1:2379 ETCDCTL_CACERT=ca.crt ETCDCTL_CERT=root.crt ETCDCTL_KEY=root.key
etcdctl put from pod
has from pod

# Only `cargo xtask rig` can run the recipes. Their blocks must at least exist, parse, and keep what it has shown to matter.
grep -ohE '[a-z]+\.md ("[^"]+"|\w+) [0-9]' "$CHECKOUT"/xtask/rig/scenarios/*.sh | xargs -n 3 printf '%s|%s|%s\n' >blocks
while IFS='|' read -r page heading block; do
    commands "docs/$page" "$heading" "$block" >block.sh
    bash -n block.sh
done <blocks
commands docs/moving.md "Docker Compose" | grep '^working_dir: .*Config.WorkingDir'
commands docs/kubernetes.md "Upgrade Kubernetes" | grep 'kubeadm certs renew'
exits 1 grep 'oxetcd:latest' "$CHECKOUT"/{docs/moving.md,docs/kubernetes.md,packaging/kubeadm-etcd.yaml}
commands docs/kubernetes.md "Restart a pod safely" | grep -e --delete-emptydir-data
grep -x RestartForceExitStatus=SIGHUP "$CHECKOUT/packaging/etcd.service"
