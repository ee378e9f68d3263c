# The life of a release of the chart, on four nodes, under the `restricted` standard. Clients write through its service.
. "$scripts/kubernetes.sh"
stages=(set_up upgrade grow shrink drain lose_volume restore)
version=$(dpkg-deb --field share/oxetcd_*.deb Version | cut -d- -f1)

kubectl() { on 1 kubectl "$@"; }
write() { [ -s share/service ] && on "$1" /share/official/etcdctl --endpoints "$(<share/service):2379" put "$2" value; }
stored() { kubectl exec "etcd-$(($1 - 1))" -- etcdctl get "" --prefix --keys-only; }
has_voters() { [ "$(kubectl exec etcd-0 -- etcdctl member list | grep -c ', started, .*false$')" = "$1" ]; }
uid_of() { kubectl get "$1" -o 'jsonpath={.metadata.uid}'; }

# Gives a node its service proxy, volumes and images.
equip() {
    service "$1" kube-proxy --kubeconfig=/etc/kubernetes/admin.conf --cluster-cidr=198.18.0.0/16 \
        --conntrack-max-per-core=0 --oom-score-adj=0
    for volume in 1 2; do
        on "$1" mkdir -p /var/volumes/$volume
        sed "s/NODE/n$1/; s/VOLUME/$volume/" "$scripts/files/volume.yaml" | kubectl create --validate=false -f -
    done
    for file in share/{busybox,oxetcd-*.image}.tar; do import_image "$1" "/$file"; done
    on "$1" ctr -n k8s.io images tag docker.io/library/oxetcd:latest registry.example/oxetcd:{latest,"$version"}
}

set_up() {
    init_first_node
    for n in 2 3 4; do
        new_worker $n
        on 1 kubeadm token create --print-join-command | on $n sh -e
        on 1 cat /etc/kubernetes/admin.conf | put $n /etc/kubernetes/admin.conf
    done
    image busybox:stable '"Cmd": ["sh"]' ../debian/bin/busybox >share/busybox.tar
    for n in 1 2 3 4; do equip $n; done
    put 1 /etc/Corefile <"$scripts/files/Corefile"
    service 1 coredns -conf /etc/Corefile
    kubectl create --validate=false -f - <"$scripts/files/storage-class.yaml"
    kubectl label namespace default pod-security.kubernetes.io/enforce=restricted

    tar -C "$CHECKOUT" -c packaging/helm | on 1 tar -x
    follow 1 installing.md Tarball 1
    follow 1 kubernetes.md "The Helm chart" 1
    kubectl get service etcd -o 'jsonpath={.spec.clusterIP}' >share/service
}

upgrade() {
    follow 1 kubernetes.md Upgrades 1 VERSION="$version"
    [ "$(kubectl get pods -o custom-columns=':.spec.containers[0].image' | grep -c ":$version$")" = 3 ]
}

grow() {
    follow 1 kubernetes.md "Grow and shrink" 1
    eventually has_voters 4
}

shrink() {
    commands docs/operations.md "Add and remove members" 1 | remember 1
    follow 1 kubernetes.md "Grow and shrink" 2
    has_voters 3
}

drain() {
    local before
    before=$(uid_of pod/etcd-2)
    follow 1 kubernetes.md "Restart a pod safely" 1 NODE="$(kubectl get pod etcd-2 -o 'jsonpath={.spec.nodeName}')"
    [ "$(uid_of pod/etcd-2)" != "$before" ]
}

lose_volume() {
    local before
    before=$(uid_of pvc/data-etcd-1)
    follow 1 kubernetes.md "Replace a volume" 1
    [ "$(uid_of pvc/data-etcd-1)" != "$before" ]
    eventually has_voters 3
}

restore() {
    back_up follow 1 kubernetes.md "Save a backup" 1
    follow 1 kubernetes.md "Restore a backup" 1
    expect_only_backup
    follow 1 kubernetes.md "Restore a backup" 2
    check_restored
}
