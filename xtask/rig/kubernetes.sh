# Builds Kubernetes clusters with kubeadm, on official etcd. Sourced by the scenarios that need one.

# The API's address. One node at a time has it, as with a load balancer that fails over.
api_address=192.0.2.100
kubernetes_version=$(../tools/bin/kubeadm version -o short)
etcd_version=$(share/official/etcd --version | sed -n 's/^etcd Version: //p')

import_image() { on "$1" ctr -n k8s.io images import "$2"; }

# service N PROGRAM ARGUMENT...: runs one of the tools under systemd, whenever the node is in a cluster.
service() {
    put "$1" "/etc/systemd/system/$2.service" <<END
[Unit]
ConditionPathExists=/var/lib/kubelet/config.yaml
[Service]
EnvironmentFile=-/var/lib/kubelet/kubeadm-flags.env
ExecStart=/tools/${*:2}
Restart=always
RestartSec=2
[Install]
WantedBy=multi-user.target
END
    on "$1" systemctl enable --now "$2"
}

make_images() {
    image localhost/pause:1 '"Cmd": ["catatonit", "-P"]' ../debian/usr/bin/catatonit >share/pause.tar
    official_image "localhost/etcd:$etcd_version" >share/etcd.tar
    for program in kube-{apiserver,controller-manager,scheduler}; do
        image "localhost/$program:$kubernetes_version" '"Cmd": []' "../tools/bin/$program" >"share/$program.tar"
    done
}

new_worker() {
    new_node "$1"
    put "$1" /etc/containerd/config.toml <"$scripts/files/containerd.toml"
    sed "s/NODE/$1/" "$scripts/files/pods.conflist" | put "$1" /etc/cni/net.d/pods.conflist
    on "$1" systemctl enable --now containerd
    import_image "$1" /share/pause.tar
    service "$1" kubelet --bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf \
        --kubeconfig=/etc/kubernetes/kubelet.conf --config=/var/lib/kubelet/config.yaml "\$KUBELET_KUBEADM_ARGS"
    on "$1" install /share/kubeadm.sh /usr/local/bin/kubeadm
}

new_control_plane_node() {
    new_worker "$1"
    for name in etcd kube-{apiserver,controller-manager,scheduler}; do import_image "$1" "/share/$name.tar"; done
}

init_first_node() {
    make_images
    cp "$scripts/files/kubeadm.sh" share
    new_control_plane_node 1
    on 1 ip address add $api_address/24 dev eth0
    sed "s/API_ADDRESS/$api_address/; s/KUBERNETES_VERSION/$kubernetes_version/; s/ETCD_VERSION/$etcd_version/" \
        "$scripts/files/kubeadm.yaml" | put 1 kubeadm.yaml
    on 1 kubeadm init --config kubeadm.yaml
}
