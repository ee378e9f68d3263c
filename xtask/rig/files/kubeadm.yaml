apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
nodeRegistration: {taints: [], imagePullPolicy: Never, criSocket: "unix:///run/containerd/containerd.sock"}
skipPhases: [preflight, addon]
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: KUBERNETES_VERSION
controlPlaneEndpoint: API_ADDRESS:6443
imageRepository: localhost
encryptionAlgorithm: ECDSA-P256
networking: {serviceSubnet: 198.19.0.0/16}
etcd: {local: {imageTag: ETCD_VERSION}}
# On a busy host these would lose their leases, exit, and wait for minutes to be restarted.
controllerManager: {extraArgs: [{name: leader-elect, value: "false"}]}
scheduler: {extraArgs: [{name: leader-elect, value: "false"}]}
---
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
oomScoreAdj: 0
protectKernelDefaults: true
cgroupDriver: cgroupfs
clusterDNS: [192.0.2.1]
failSwapOn: false
fileCheckFrequency: 3s
imageGCHighThresholdPercent: 100
evictionHard: {nodefs.available: 0%, imagefs.available: 0%}
