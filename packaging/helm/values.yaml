# docs/kubernetes.md explains how to install, scale and secure the cluster.

# No image is published: build one (docs/installing.md), and push it to a registry of yours.
image:
  repository: oxetcd
  # Quote a tag that looks like a number: YAML reads 1.0 as 1, and 010 as 8.
  tag: latest
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The name of the StatefulSet and of the clients' service; by default from the release's name. Fixed at installation.
fullnameOverride: ""

# The number of members. Remove a member with `etcdctl member remove` before you lower it.
replicas: 3
# The first pods, all of which must run to bootstrap the cluster: 1, 3, 5 or 7. Fixed at installation.
founders: 3
# Set `existing` once the cluster runs. Members that all lost their data then wait, instead of bootstrapping an empty cluster.
initialClusterState: new
# The DNS domain of the Kubernetes cluster. Fixed at installation.
clusterDomain: cluster.local

# With `OnDelete`, a change reaches a pod only when you evict it.
updateStrategy: RollingUpdate
# Lets the upgrade that makes this revision change the pods although that costs the quorum. The refusal names the number.
skipQuorumCheckAtRevision: 0

# Each member's volume. Fixed at installation; to grow a volume, edit its claim.
persistence:
  # Allow for the quota, a second copy during defragmentation, the log, and data that was set aside.
  size: 10Gi
  # Empty selects the default class.
  storageClass: ""

# Names of secrets with the keys tls.crt, tls.key and ca.crt.
tls:
  # Members authenticate each other. Needed for client certificates and for users. Fixed at installation.
  peerSecret: ""
  # Clients connect with TLS.
  serverSecret: ""
  # Clients need a certificate from serverSecret's ca.crt.
  clientCertAuth: false
  # With serverSecret, sets ETCDCTL_ENDPOINTS and the TLS variables in the pods. etcdctl then refuses the same settings as flags.
  configureEtcdctl: true

auth:
  # Turns users on before the first client is served. A secret with the password of root; needs tls.peerSecret.
  rootPasswordSecret: ""
  rootPasswordKey: password

networkPolicy:
  # Closes the peer port to all but the members. The network plugin must support that.
  enabled: false
  # Also closes the client port to all but these, which are written as a NetworkPolicy's `from`.
  clientsFrom: []

# How much history is kept: a duration, or a number of revisions in the mode `revision`. 0 keeps all of it.
compaction:
  mode: periodic
  retention: 1h

# A member defragments itself when this percentage of its database, and this many megabytes, are unused. A percentage
# of 0 disables that. It has no effect on PostgreSQL.
defragmentation:
  freePercent: 50
  freeMegabytes: 100

# Continuous backups (docs/recovery.md), to either an object store or a volume.
archive:
  # s3://BUCKET/PREFIX, gs://, az:// or https://
  url: ""
  # A secret whose keys become environment variables, such as AWS_ACCESS_KEY_ID.
  credentialsSecret: ""
  # A ReadWriteMany claim. The archive is its folder NAMESPACE/NAME.
  existingClaim: ""
  # How far back restores must reach; 0s keeps everything.
  retention: 0s
  # Public age keys to encrypt to.
  recipients: []

# Keeps the data in PostgreSQL instead of volumes (docs/postgres.md). Cannot be turned on or off later.
postgres:
  # Without the password: postgres://etcd@db.example/etcd?sslmode=verify-full
  url: ""
  # A secret with the key `password`. All its keys are files in /etc/etcd/postgres, for the URL's sslrootcert.
  passwordSecret: ""

# Needs the Prometheus Operator.
serviceMonitor:
  enabled: false
  labels: {}
# oxetcd's alert rules, for this release's members. Needs serviceMonitor.enabled.
prometheusRule:
  enabled: false
  labels: {}

# A pod for `helm test`, which checks the health of every member.
tests:
  enabled: false

# `required` gives each member a node of its own. With `preferred`, losing one node may lose the data.
antiAffinity: required
nodeAffinity: {}
nodeSelector: {}
tolerations: []
topologySpreadConstraints: []
priorityClassName: ""
serviceAccountName: ""
podAnnotations: {}
podLabels: {}

resources:
  requests: {cpu: 100m, memory: 256Mi}

# On OpenShift, set the three ids to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 999
  runAsGroup: 999
  fsGroup: 999
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}

# No port answers while a member opens its data, which takes minutes if that is large.
startupProbe: {periodSeconds: 5, timeoutSeconds: 5, failureThreshold: 720}
livenessProbe: {periodSeconds: 10, timeoutSeconds: 10, failureThreshold: 30}
# The delay lets DNS caches learn a new pod's address before an update or a drain stops the next pod. A single member needs none.
readinessProbe: {initialDelaySeconds: 30, periodSeconds: 5, timeoutSeconds: 5, failureThreshold: 3}

# Further flags, as --name=value. Those that the chart sets, or that would lose data here, are refused.
extraArgs: []
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
