# Three control-plane nodes move over, live through kubeadm's operations, and move back. Clients write to each API server.
. "$scripts/kubernetes.sh"
stages=(set_up rehearse move_over upgrade rejoin lose_first_disk restore move_back)
metrics=127.0.0.1:2381

# Calls one node's API server, which reads and writes only at that node's member.
config_maps() {
    on 3 curl -fsS --max-time 5 --cacert /etc/kubernetes/pki/ca.crt --cert admin.pem \
        "https://192.0.2.$1:6443/api/v1/namespaces/default/configmaps" "${@:2}"
}
write() { config_maps "$1" --json "{\"metadata\": {\"name\": \"$2\"}}"; }
stored() { config_maps "$1" | on 3 jq -r '.items[].metadata.name'; }
join_command() { follow "$1" kubernetes.md "Join a node" 1; }

set_up() {
    init_first_node
    for n in 2 3; do
        new_control_plane_node $n
        join_command 1 | on $n sh -e
    done
    # The other nodes will be replaced.
    on 1 ip address delete "$api_address/24" dev eth0
    on 3 ip address add "$api_address/24" dev eth0
    for n in 1 2; do on $n ip neighbour flush all; done
    # This user needs no stored role, so an API server on an empty store would accept its writes.
    on 1 sed -n 's/.*client-.*-data: //p' /etc/kubernetes/super-admin.conf | base64 -d | put 3 admin.pem
}

rehearse() {
    for n in 1 2 3; do follow $n kubernetes.md kubeadm 1; done
}

move_over() {
    for n in 1 2 3; do
        commands docs/kubernetes.md kubeadm 2 | remember $n
        follow $n kubernetes.md kubeadm 3
        follow $n kubernetes.md kubeadm 4
        runs oxetcd $n $metrics
    done
}

certificates() { on "$1" sha256sum /etc/kubernetes/pki/etcd/{server,peer,healthcheck-client}.crt; }
serves_its_certificate() {
    on "$1" sh -c 'openssl s_client -connect 127.0.0.1:2379 | openssl x509 | cmp - /etc/kubernetes/pki/etcd/server.crt'
}

upgrade() {
    for n in 1 2 3; do
        certificates $n >old-certificates
        follow $n kubernetes.md "Upgrade Kubernetes" 1
        eventually runs oxetcd $n $metrics
        certificates $n | fails grep -Ff old-certificates
        eventually serves_its_certificate $n
    done
}

replace() {
    follow "$1" kubernetes.md "Remove a node" 1
    follow 3 kubernetes.md "Remove a node" 2 NODE="n$1"
    follow "$1" kubernetes.md "Join a node" 2 JOIN="$(join_command 3)"
    runs oxetcd "$1" $metrics
}

rejoin() { replace 2; }

has_refused_twice() { [ "$(grep -rl refused.unlisted-peer n1/var/log/pods | wc -l)" -ge 2 ]; }

# The first node's manifest lists only itself, so without its data it could bootstrap an empty cluster.
lose_first_disk() {
    node crash 1
    rm -r n1/var/lib/etcd/member
    node up 1
    eventually has_refused_twice
    fails write 1 to-empty-store
    replace 1
}

restore() {
    local cluster=n1=https://192.0.2.1:2380,n2=https://192.0.2.2:2380,n3=https://192.0.2.3:2380
    back_up follow 1 recovery.md "Save a backup" 1
    for n in 2 3; do on 1 cat backup.db | put $n backup.db; done
    at_once follow kubernetes.md "Restore the control plane" 1
    expect_only_backup
    for n in 1 2 3; do follow $n kubernetes.md "Restore the control plane" 2 CLUSTER=$cluster; done
    check_restored
}

move_back() {
    for n in 1 2 3; do
        follow $n kubernetes.md kubeadm 5
        runs official $n $metrics
    done
}
