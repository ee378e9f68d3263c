# The Helm chart lints, renders flags that the server accepts, and refuses mistakes.
needs helm openssl
export HOME=$PWD
chart=$CHECKOUT/packaging/helm
render() { helm template etcd "$chart" "$@"; }

follow docs/cluster.md "Create a certificate authority"
for secret in peer server; do
    issue $secret etcd "subjectAltName=DNS:*.etcd-peers.default.svc.cluster.local"
    mkdir -p etc/etcd/$secret
    cp $secret.crt etc/etcd/$secret/tls.crt
    cp $secret.key etc/etcd/$secret/tls.key
    cp ca.crt etc/etcd/$secret
done
mkdir etc/etcd/postgres archive
mkdir etc/etcd/root
echo secret | tee etc/etcd/postgres/password >etc/etcd/root/password

# Checks the first pod's flags, with the container's paths below this folder.
accepts() {
    helm lint --strict "$chart" "$@"
    render "$@" >rendered.yaml
    sed -nE 's/^ +- (--.*)/\1/p' rendered.yaml |
        sed -E "s|\\$\(POD_NAME\)|etcd-0|; s#=(file://)?/#&${PWD#/}/#" >flags
    grep -x -e --autopilot flags
    xargs -d '\n' -a flags etcd check-config --offline
}
sed -n '/^```yaml/,/^```$/{/```/!p}' "$CHECKOUT/docs/kubernetes.md" >manual.yaml
accepts
grep -x -e --auto-defrag-free-percent=50 flags
accepts --set defragmentation.freePercent=0
exits 1 grep auto-defrag flags
accepts --values manual.yaml
grep -x -e --client-cert-auth flags
grep -e --root-password-file flags
grep ETCDCTL_CERT rendered.yaml
accepts --set founders=1,replicas=1,antiAffinity=preferred,serviceMonitor.enabled=true,archive.existingClaim=backups
accepts --set founders=5,initialClusterState=existing,compaction.mode=revision --set-string compaction.retention=1000
echo 'compaction: {mode: revision, retention: 10000000}' >number.yaml
accepts --values number.yaml
grep -x -e --auto-compaction-retention=10000000 flags
accepts --set compaction.retention=0,archive.existingClaim=backups,archive.retention=0
accepts --set postgres.url=postgres://etcd@db.example:5432/etcd,postgres.passwordSecret=db
exits 1 grep volumeClaimTemplates rendered.yaml

accepts --set fullnameOverride=etcd,networkPolicy.enabled=true,tests.enabled=true,serviceMonitor.enabled=true,prometheusRule.enabled=true
grep -F 'oxetcd_held_back_total{namespace="default",service="etcd-peers",reason=' rendered.yaml
cmp "$chart/files/oxetcd.rules.yml" "$CHECKOUT/packaging/prometheus/oxetcd.rules.yml"

# With --reuse-values, a release of version 0.1.0 lacks the later values.
later=(fullnameOverride updateStrategy skipQuorumCheckAtRevision auth networkPolicy prometheusRule tests nodeAffinity tls.configureEtcdctl
    readinessProbe.initialDelaySeconds)
render --set "$(printf '%s=null,' "${later[@]}")replicas=3" | diff <(render) -

# The pause between the restarts of an update is in the pod, where every release of Kubernetes obeys it.
render --kube-version 1.27.0 | grep -A4 readinessProbe: | grep -x ' *initialDelaySeconds: 30'
render --set readinessProbe.initialDelaySeconds=0 | grep -x ' *initialDelaySeconds: 0'

# Scaling must not restart the pods, or delete their volumes.
render >three.yaml
render --set replicas=5 | sed 's/^  replicas: 5$/  replicas: 3/' | diff three.yaml -
grep -F '{whenDeleted: Retain, whenScaled: Retain}' three.yaml

# Values, and a part of the error.
refuses() {
    exits 1 render --set "$1" 2>error
    grep -F -e "$2" error
}
refuses replica=5 'not allowed'
refuses founders=2 'must be one of'
refuses persistence.size=10M 'not match pattern'
refuses archive.url=file:///tmp/archive 'not match pattern'
refuses replicas=1 "below founders"
refuses founders=1 "second cluster"
refuses compaction.mode=revision "a number in the mode revision"
refuses tls.serverSecret=server,tls.clientCertAuth=true tls.peerSecret
refuses auth.rootPasswordSecret=root tls.peerSecret
refuses prometheusRule.enabled=true serviceMonitor.enabled
refuses fullnameOverride=my.etcd "cannot name a service"
refuses compaction.retention=5 "a duration such as 1h"
refuses postgres.url=postgres://etcd:secret@db.example/etcd "holds a password"
refuses 'extraArgs={--force-new-cluster}' "could lose data"
refuses 'extraArgs={--data-dir=/tmp}' "the chart sets --data-dir"
