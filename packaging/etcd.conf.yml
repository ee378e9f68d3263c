# Configuration of etcd, for `etcd --config-file FILE`. Every key is here with its default: take the sign away in front of
# those that you set (and of the section, if there is one). `etcd check-config FILE` says whether a file is good.
# Times are nanoseconds.

# Name of this member.
#name: 'default'

# Folder of the data; ${name}.etcd when not given.
#data-dir: ''

# Folder of the write-ahead log, when it is not to be in the data dir.
#wal-dir: ''

# Storage engine: bolt, lmdb, sled, rocksdb or memory; auto is the one that has the data, or bolt. Not a flag of etcd.
#backend: 'auto'

# Committed entries after which a snapshot of the state is taken.
#snapshot-count: 10000

# Time between heartbeats, in milliseconds.
#heartbeat-interval: 100

# Time without a heartbeat before an election, in milliseconds.
#election-timeout: 1000

# Shorten the wait for the first election after a start.
#initial-election-tick-advance: true

# Where to listen for other members.
#listen-peer-urls: 'http://localhost:2380'

# Where to listen for clients: gRPC, and HTTP unless --listen-client-http-urls is given.
#listen-client-urls: 'http://localhost:2379'

# Where to listen for HTTP alone.
#listen-client-http-urls: ''

# Snapshot files to keep; 0 keeps all.
#max-snapshots: 5

# Log files to keep; 0 keeps all.
#max-wals: 5

# Keep the process in memory, out of swap.
#memory-mlock: false

# Room for the data, in bytes, beyond which only reads and deletions are taken; 0 means 2 GiB, less than 0 no limit.
#quota-backend-bytes: 0

# Free list of bbolt: map or array.
#backend-bbolt-freelist-type: ''

# Longest time before a batch is committed; 0s means 100ms.
#backend-batch-interval: 0

# Most operations in a batch before it is committed; 0 means 10000.
#backend-batch-limit: 0

# Most operations in one branch of a transaction.
#max-txn-ops: 128

# Largest request of a client, in bytes.
#max-request-bytes: 1572864

# Most streams at once on a connection of a client.
#max-concurrent-streams: 4294967295

# Clients that ping more often than this are cut off.
#grpc-keepalive-min-time: 5000000000 # 5s

# Silence after which a client is asked whether it is still there; 0s for never.
#grpc-keepalive-interval: 7200000000000 # 2h0m0s

# How long the answer may take.
#grpc-keepalive-timeout: 20000000000 # 20s

# Answer JSON over HTTP beside gRPC.
#enable-grpc-gateway: true

# Serve the browser console at /console/, if the gateway is on.
#enable-console: true

# Answer the v2 API, which weighs nothing until somebody writes to it.
#enable-v2: true

# Features to turn on or off, as Name=true,Other=false.
#feature-gates: ''

# URLs under which other members reach this one.
#initial-advertise-peer-urls: 'http://localhost:2380'

# Names and peer URLs of the first members, as a=http://x:2380,b=http://y:2380; by default this member.
#initial-cluster: 'default=http://localhost:2380'

# Whether the cluster is new or this member joins an existing one; of no account once there is data.
#initial-cluster-state: 'new'

# A word that keeps apart clusters which might else take each other for one.
#initial-cluster-token: 'etcd-cluster'

# URLs under which clients reach this member; needed with --listen-client-urls.
#advertise-client-urls: 'http://localhost:2379'

# DNS domain whose SRV records name the first members.
#discovery-srv: ''

# Ending of the SRV records' name.
#discovery-srv-name: ''

# Refuse changes of membership that would leave the cluster without a quorum.
#strict-reconfig-check: true

# Ask before an election whether it could be won, so that a member that was cut off disturbs nobody.
#pre-vote: true

# What automatic compaction keeps: a time (5m; a bare number is hours) or a number of revisions; 0 is off.
#auto-compaction-retention: '0'

# How --auto-compaction-retention is meant: periodic or revision.
#auto-compaction-mode: 'periodic'

# Stage of the v2 store's retirement; etcd 3.7 takes the value and ignores it, and so does this.
#v2-deprecation: ''

# Years for which certificates made here are valid.
#self-signed-cert-validity: 1

# TLS cipher suites to offer; by default those of the library.
#cipher-suites: []

# Origins from which browsers may call; * for any.
#cors: '*'

# Host names under which plain HTTP is answered; * for any.
#host-whitelist: '*'

# Oldest version of TLS taken: TLS1.2 or TLS1.3.
#tls-min-version: 'TLS1.2'

# Newest version of TLS taken: TLS1.2 or TLS1.3.
#tls-max-version: ''

# Kind of token given to users who log in: simple, or jwt with options.
#auth-token: 'simple'

# How hard passwords are hashed, from 4 to 31.
#bcrypt-cost: 10

# Seconds for which a simple token lives.
#auth-token-ttl: 300

# Offer profiles of the Go run time over HTTP.
#enable-pprof: false

# How much is measured: basic, or extensive with gRPC handling times.
#metrics: 'basic'

# Prefixes of keys, with commas between them, that are measured each by itself. Not a flag of etcd.
#metrics-prefixes: []

# Where to listen for /metrics and /health alone.
#listen-metrics-urls: ''

# Form of the log; only zap is left.
#logger: 'zap'

# Where the log goes: stderr, stdout, systemd/journal or paths of files; default is stderr.
#log-outputs: [default]

# File to write a line of JSON to for every call: who, what, which keys. Not a flag of etcd.
#audit-log: ''

# Lowest level shown: debug, info, warn, error, panic or fatal.
#log-level: 'info'

# Form of a line: json or console. Unless given, a terminal gets short text.
#log-format: 'json'

# Begin a new log file when one has grown to its limit.
#enable-log-rotation: false

# Limits of log files: maxsize in MB, maxage in days, maxbackups.
#log-rotation-config-json: '{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}'

# Requests that take longer are logged.
#warning-unary-request-duration: 300000000 # 300ms

# Send traces of requests to a collector.
#enable-distributed-tracing: false

# Address of the collector.
#distributed-tracing-address: 'localhost:4317'

# Name of the service in traces.
#distributed-tracing-service-name: 'etcd'

# Name of this member in traces.
#distributed-tracing-instance-id: ''

# Requests in a million that are traced.
#distributed-tracing-sampling-rate: 0

# Time between comparisons of the members' data; 0s for none (etcd's default).
#corrupt-check-time: 14400000000000 # 4h0m0s

# Time between comparisons of compacted data.
#compact-hash-check-time: 60000000000 # 1m0s

# Most revisions removed in one batch; 0 means 1000.
#compaction-batch-limit: 0

# Pause between batches; 0s means 10ms.
#compaction-sleep-interval: 0

# Silence after which a watcher that asked for it is told the revision; 0s means 10m.
#watch-progress-notify-interval: 0

# Entries that take longer to apply are logged.
#warning-apply-duration: 100000000 # 100ms

# Defragment at the start when that frees at least so much; 0 for never.
#bootstrap-defrag-threshold-megabytes: 0

# Take a member's NOSPACE alarm back by itself once deletions and compaction have made room. Not a flag of etcd.
#auto-disarm-nospace: false

# How long a stop may take to copy the data of an engine other than bolt into member/snap/db, on which etcd's own server starts; 0s for no copy. Not a flag of etcd.
#stop-export-timeout: 60000000000 # 1m0s

# Most learners in the cluster.
#max-learners: 1

# Raise the version that the cluster speaks as soon as all members can, as etcd does; without it, an operator does.
#raise-cluster-version: false

# Time between looks at a downgrade; 0s for none.
#downgrade-check-time: 5000000000 # 5s

# Entries kept behind a snapshot for members that are a little late.
#snapshot-catchup-entries: 5000

# Make a cluster of this member alone out of its data.
#force-new-cluster: false

# Do not wait for the disk: a crash then loses data.
#unsafe-no-fsync: false

#socket-options:

# Let several processes listen on one port (SO_REUSEPORT).
#  reuse-port: false

# Listen on an address whose old connections are not quite gone (SO_REUSEADDR).
#  reuse-address: false

#discovery-config:

# Name of the new cluster at a discovery service.
#  token: ''

#  client:

# Addresses of a discovery service.
#    endpoints: []

# Longest wait for a connection to it.
#    dial-timeout: 2000000000 # 2s

# Longest wait for its answer.
#    request-timeout: 5000000000 # 5s

# Silence after which it is pinged.
#    keepalive-time: 2000000000 # 2s

# Longest wait for the answer to a ping.
#    keepalive-timeout: 6000000000 # 6s

#    secure:

# Talk to it without TLS.
#      insecure-transport: true

# Take any certificate of it; for tests only.
#      insecure-skip-tls-verify: false

# Certificate to show it.
#      cert: ''

# Key of that certificate.
#      key: ''

# Authorities that vouch for it.
#      cacert: ''

#    auth:

# User to log in with, as name or name:password.
#      username: ''

# Password of that user.
#      password: ''

#client-transport-security:

# Certificate shown to clients.
#  cert-file: ''

# Key of that certificate.
#  key-file: ''

# Ask clients for a certificate.
#  client-cert-auth: false

# Certificate for this member's own calls to clients' addresses.
#  client-cert-file: ''

# Key of that certificate.
#  client-key-file: ''

# Names of which one must stand in a client's certificate.
#  allowed-hostname: []

# Authorities that vouch for clients.
#  trusted-ca-file: ''

# Make a certificate for clients at the start.
#  auto-tls: false

#ClientTLSInfo:

# List of clients' certificates that were revoked.
#  CRLFile: ''

#peer-transport-security:

# Certificate shown to other members.
#  cert-file: ''

# Key of that certificate.
#  key-file: ''

# Ask other members for a certificate.
#  client-cert-auth: false

# Certificate for calls to other members.
#  client-cert-file: ''

# Key of that certificate.
#  client-key-file: ''

# Authorities that vouch for other members.
#  trusted-ca-file: ''

# Common names of which one must stand in a member's certificate.
#  allowed-cn: []

# Names of which one must stand in a member's certificate.
#  allowed-hostname: []

# Make a certificate for other members at the start.
#  auto-tls: false

# Take a member's certificate without a look at the names in it.
#  skip-client-san-verification: false

#PeerTLSInfo:

# List of members' certificates that were revoked.
#  CRLFile: ''
