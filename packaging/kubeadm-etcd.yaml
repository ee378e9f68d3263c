# /etc/kubernetes/manifests/etcd.yaml for a first control-plane node: replace NODE_NAME, NODE_IP and VERSION, which is oxetcd's.
# On an existing node, patch the manifest that is there instead (docs/kubernetes.md).
apiVersion: v1
kind: Pod
metadata:
  name: etcd
  namespace: kube-system
  labels: {component: etcd, tier: control-plane}
  annotations:
    kubeadm.kubernetes.io/etcd.advertise-client-urls: https://NODE_IP:2379
spec:
  hostNetwork: true
  priorityClassName: system-node-critical
  terminationGracePeriodSeconds: 90
  securityContext:
    seccompProfile: {type: RuntimeDefault}
  containers:
    - name: etcd
      # kubeadm upgrade needs a version as the tag.
      image: oxetcd:VERSION
      imagePullPolicy: Never
      # kubeadm's keys and data belong to root.
      securityContext: {runAsUser: 0}
      command:
        - etcd
        - --name=NODE_NAME
        - --data-dir=/var/lib/etcd
        - --listen-client-urls=https://127.0.0.1:2379,https://NODE_IP:2379
        - --advertise-client-urls=https://NODE_IP:2379
        - --listen-peer-urls=https://NODE_IP:2380
        - --initial-advertise-peer-urls=https://NODE_IP:2380
        - --initial-cluster=NODE_NAME=https://NODE_IP:2380
        - --listen-metrics-urls=http://127.0.0.1:2381
        - --cert-file=/etc/kubernetes/pki/etcd/server.crt
        - --key-file=/etc/kubernetes/pki/etcd/server.key
        - --trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt
        - --client-cert-auth=true
        - --peer-cert-file=/etc/kubernetes/pki/etcd/peer.crt
        - --peer-key-file=/etc/kubernetes/pki/etcd/peer.key
        - --peer-trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt
        - --peer-client-cert-auth=true
        - --watch-progress-notify-interval=5s
        - --enable-v2=false
      resources:
        requests: {cpu: 100m, memory: 100Mi}
      startupProbe:
        httpGet: {host: 127.0.0.1, port: 2381, path: /readyz}
        failureThreshold: 24
        timeoutSeconds: 15
      livenessProbe:
        httpGet: {host: 127.0.0.1, port: 2381, path: /livez}
        failureThreshold: 8
        timeoutSeconds: 15
      readinessProbe:
        httpGet: {host: 127.0.0.1, port: 2381, path: /readyz}
        periodSeconds: 1
        timeoutSeconds: 15
      volumeMounts:
        - {name: etcd-data, mountPath: /var/lib/etcd}
        - {name: etcd-certs, mountPath: /etc/kubernetes/pki/etcd, readOnly: true}
  volumes:
    - name: etcd-data
      hostPath: {path: /var/lib/etcd, type: DirectoryOrCreate}
    - name: etcd-certs
      hostPath: {path: /etc/kubernetes/pki/etcd, type: Directory}
