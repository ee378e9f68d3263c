# Configuration of etcd, for `etcd --config-file FILE`. Every key is listed with its default: uncomment those that you
# set, and their section if they have one. `etcd check-config FILE` validates a file.
# Durations are in nanoseconds.

# Name of this member.
#name: 'default'

# Data directory; ${name}.etcd when not given.
#data-dir: ''

# Directory of the write-ahead log, if outside the data directory.
#wal-dir: ''

# Storage engine: bolt, lmdb, sled, rocksdb or memory; auto detects it from existing data, and otherwise uses bolt. Not a flag of etcd.
#backend: 'auto'

# Number of committed entries between snapshots.
#snapshot-count: 10000

# Heartbeat interval, in milliseconds.
#heartbeat-interval: 100

# Time without a heartbeat before an election, in milliseconds.
#election-timeout: 1000

# Shorten the first election timeout after startup.
#initial-election-tick-advance: true

# URLs to listen on for peer traffic.
#listen-peer-urls: 'http://localhost:2380'

# URLs to listen on for client traffic: gRPC, and HTTP unless --listen-client-http-urls is set.
#listen-client-urls: 'http://localhost:2379'

# URLs to listen on for HTTP client traffic only.
#listen-client-http-urls: ''

# Snapshot files to keep; 0 keeps all.
#max-snapshots: 5

# WAL files to keep; 0 keeps all.
#max-wals: 5

# Lock the process's memory (mlock) to prevent swapping.
#memory-mlock: false

# Space quota in bytes, beyond which only reads and deletions are accepted; 0 means 2 GiB, a negative value no limit. Reloads.
#quota-backend-bytes: 0

# bbolt's freelist type: map or array.
#backend-bbolt-freelist-type: ''

# Maximum time before a batch is committed to the storage engine; 0s means 100ms.
#backend-batch-interval: 0

# Maximum operations before a batch is committed to the storage engine; 0 means 10000.
#backend-batch-limit: 0

# Maximum operations in one branch of a transaction.
#max-txn-ops: 128

# Maximum size of a client request, in bytes.
#max-request-bytes: 1572864

# Maximum concurrent streams per client connection.
#max-concurrent-streams: 4294967295

# Minimum interval between a client's pings.
#grpc-keepalive-min-time: 5000000000 # 5s

# Idle time after which a client connection is pinged; 0s disables pings.
#grpc-keepalive-interval: 7200000000000 # 2h0m0s

# Timeout of a keepalive ping to a client; 0s disables pings.
#grpc-keepalive-timeout: 20000000000 # 20s

# Serve the v3 API as JSON over HTTP, as well as gRPC.
#enable-grpc-gateway: true

# Serve the v2 API. A cluster that was migrated from etcd accepts v2 writes only if this is given. Not a flag of etcd.
#enable-v2: true

# Feature gates to enable or disable, as Name=true,Other=false.
#feature-gates: ''

# Peer URLs of this member that are advertised to the cluster.
#initial-advertise-peer-urls: 'http://localhost:2380'

# Names and peer URLs of the initial members, as a=http://x:2380,b=http://y:2380; by default only this member.
#initial-cluster: 'default=http://localhost:2380'

# Whether the cluster is new or this member joins an existing one; ignored once the member has data.
#initial-cluster-state: 'new'

# Token that keeps members of different clusters from joining each other by mistake.
#initial-cluster-token: 'etcd-cluster'

# Client URLs of this member that are advertised to clients; required with --listen-client-urls.
#advertise-client-urls: 'http://localhost:2379'

# DNS domain whose SRV records list the initial members.
#discovery-srv: ''

# Suffix of the service name in SRV lookups.
#discovery-srv-name: ''

# Reject membership changes that would cause a loss of quorum.
#strict-reconfig-check: true

# Check that an election can be won before starting it, so that a partitioned member cannot depose the leader.
#pre-vote: true

# History retained by automatic compaction: a duration (5m; a plain number means hours) or a number of revisions; 0 disables it. Reloads.
#auto-compaction-retention: '0'

# How --auto-compaction-retention is interpreted: periodic or revision. Reloads.
#auto-compaction-mode: 'periodic'

# Deprecation stage of the v2 store. Stages after not-yet make --enable-v2 default to false; no data is dropped.
#v2-deprecation: ''

# Validity of self-signed certificates, in years.
#self-signed-cert-validity: 1

# Allowed TLS 1.2 cipher suites; by default all supported ones.
#cipher-suites: []

# Origins of other web pages that may send requests; * allows all. Reloads.
#cors: ''

# Allowed Host headers of unencrypted HTTP requests; * allows all. By default programs may use any, and browsers only IP addresses, localhost and advertised hosts.
#host-whitelist: ''

# Minimum TLS version: TLS1.2 or TLS1.3.
#tls-min-version: 'TLS1.2'

# Maximum TLS version: TLS1.2 or TLS1.3.
#tls-max-version: ''

# Type of auth tokens: simple, or jwt with options.
#auth-token: 'simple'

# Cost factor of bcrypt password hashes, from 4 to 31.
#bcrypt-cost: 10

# TTL of simple tokens, in seconds.
#auth-token-ttl: 300

# If authentication is disabled at startup, give root the password in this file and enable authentication. Not a flag of etcd.
#root-password-file: ''

# Serve Go runtime profiles over HTTP.
#enable-pprof: false

# Detail of metrics: basic, or extensive to add gRPC latency histograms.
#metrics: 'basic'

# Comma-separated key prefixes that each get their own metrics. Not a flag of etcd. Reloads.
#metrics-prefixes: []

# Additional URLs that serve only /metrics and health checks.
#listen-metrics-urls: ''

# Logger to use; only zap is supported.
#logger: 'zap'

# Log destinations: stderr, stdout, systemd/journal or file paths; default means stderr.
#log-outputs: [default]

# Path of the audit log, which gets one JSON line per request with its user, method and keys. Not a flag of etcd. Reloads.
#audit-log: ''

# Minimum log level: debug, info, warn, error, panic or fatal. Reloads.
#log-level: 'info'

# Log format: json or console. If not set, a terminal gets a compact text format.
#log-format: 'json'

# Rotate the log file when it reaches its size limit.
#enable-log-rotation: false

# Log rotation settings: maxsize in MB, maxage in days, maxbackups, localtime, compress.
#log-rotation-config-json: '{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}'

# Log a warning if a unary request takes longer.
#warning-unary-request-duration: 300000000 # 300ms

# Export request traces to an OpenTelemetry collector.
#enable-distributed-tracing: false

# Address of the OTLP/gRPC collector.
#distributed-tracing-address: 'localhost:4317'

# Service name in traces.
#distributed-tracing-service-name: 'etcd'

# Service instance ID in traces.
#distributed-tracing-instance-id: ''

# Number of requests sampled per million.
#distributed-tracing-sampling-rate: 0

# Interval of the corruption check, which compares the members' hashes; 0s (etcd's default) disables it.
#corrupt-check-time: 14400000000000 # 4h0m0s

# Interval of the compaction hash check.
#compact-hash-check-time: 60000000000 # 1m0s

# Maximum revisions removed per compaction batch; 0 means 1000.
#compaction-batch-limit: 0

# Pause between compaction batches; 0s means 10ms.
#compaction-sleep-interval: 0

# Idle time before a watcher that asked for progress notifications gets one; 0s means 10m.
#watch-progress-notify-interval: 0

# Log a warning if applying an entry takes longer.
#warning-apply-duration: 100000000 # 100ms

# Defragment at startup if that frees at least this many megabytes; 0 disables it.
#bootstrap-defrag-threshold-megabytes: 0

# Defragment automatically when at least this percentage of the database is unused; 0 disables it. Not a flag of etcd. Reloads.
#auto-defrag-free-percent: 0

# Defragment automatically only if at least this many megabytes are unused too. Not a flag of etcd. Reloads.
#auto-defrag-free-megabytes: 100

# Disarm a member's NOSPACE alarm once deletions and compaction have freed enough space. Not a flag of etcd. Reloads.
#auto-disarm-nospace: false

# Timeout for exporting the data of an engine other than bolt to member/snap/db at shutdown, so that the official etcd can start on it; 0s disables the export. Not a flag of etcd.
#stop-export-timeout: 60000000000 # 1m0s

# Memory for requests, responses, events and writes in flight; 0 is a quarter of the cgroup's limit, or of physical memory. Not a flag of etcd.
#memory-budget-bytes: 0

# Maximum number of learners in the cluster.
#max-learners: 1

# Let this learner serve clients as a follower does, and keep it from being promoted. Not a flag of etcd.
#replica: false

# Raise the cluster version as soon as all members support it, as etcd does; otherwise an operator raises it. Not a flag of etcd.
#raise-cluster-version: false

# Interval of downgrade status checks; 0s disables them.
#downgrade-check-time: 5000000000 # 5s

# Log entries kept after taking a snapshot, so that slow followers can catch up.
#snapshot-catchup-entries: 5000

# Where to upload continuous backups: s3://BUCKET/PREFIX, gs://, az:// or file:///DIRECTORY. Not a flag of etcd.
#archive-url: ''

# Maximum time that a change waits for its upload. Not a flag of etcd.
#archive-interval: 5000000000 # 5s

# How far back point-in-time restores must reach; older backups are deleted. 0 keeps all backups. Not a flag of etcd.
#archive-retention: 0

# Maximum time between base snapshots while the data changes. Not a flag of etcd.
#archive-base-interval: 86400000000000 # 24h0m0s

# Comma-separated age public keys to encrypt backups to. Not a flag of etcd.
#archive-recipients: []

# File of age public keys, one per line. Not a flag of etcd.
#archive-recipients-file: ''

# Bootstrap the cluster, and add, replace and re-address its members, without an operator. Not a flag of etcd.
#autopilot: false

# Comma-separated names of the initial members, which bootstrap the cluster; by default all in --initial-cluster. Not a flag of etcd.
#autopilot-founders: []

# Remove a voter that has been unreachable this long, once another member can take its place; 0 disables removal. Not a flag of etcd.
#autopilot-remove-after: 0

# With --autopilot, the leader transfers leadership to a healthy voter of higher priority. Not a flag of etcd.
#leader-priority: 0

# Serve the browser console at /console/, if the JSON gateway is enabled. Not a flag of etcd.
#enable-console: true

# PostgreSQL URL, such as postgres://user@host/database, of a database that replaces raft and the local storage engine. Not a flag of etcd.
#datastore-endpoint: ''

# File with the database password; read for every new connection. Not a flag of etcd.
#datastore-password-file: ''

# Capacity of the cache of database records, in bytes. Unless it is set, at most half of the memory budget. Not a flag of etcd.
#datastore-cache-bytes: 268435456

# Time after which an unresponsive member is removed, and no longer delays the deletion of old rows. Not a flag of etcd.
#datastore-member-timeout: 120000000000 # 2m0s

# Start a single-member cluster from this member's data.
#force-new-cluster: false

# Skip fsync: a crash then loses data.
#unsafe-no-fsync: false

#socket-options:

# Let several processes listen on one port (SO_REUSEPORT).
#  reuse-port: false

# Listen on an address that still has connections in TIME_WAIT (SO_REUSEADDR).
#  reuse-address: false

#discovery-config:

# Token of the new cluster in the discovery service.
#  token: ''

#  client:

# Endpoints of the discovery service.
#    endpoints: []

# Timeout for connecting to the discovery service.
#    dial-timeout: 2000000000 # 2s

# Timeout of a request to the discovery service.
#    request-timeout: 5000000000 # 5s

# Idle time before the discovery service is pinged.
#    keepalive-time: 2000000000 # 2s

# Timeout of a ping to the discovery service.
#    keepalive-timeout: 6000000000 # 6s

#    secure:

# Connect to the discovery service without TLS.
#      insecure-transport: true

# Do not verify the discovery service's certificate; for tests only.
#      insecure-skip-tls-verify: false

# Client certificate for the discovery service.
#      cert: ''

# Private key of --discovery-cert.
#      key: ''

# CA certificates used to verify the discovery service.
#      cacert: ''

#    auth:

# User name for the discovery service, as name or name:password.
#      username: ''

# Password of --discovery-user.
#      password: ''

#client-transport-security:

# Server certificate for client connections.
#  cert-file: ''

# Private key of --cert-file.
#  key-file: ''

# Require a certificate from clients.
#  client-cert-auth: false

# Client certificate for this member's own connections to client URLs.
#  client-cert-file: ''

# Private key of --client-cert-file.
#  client-key-file: ''

# Allowed host names (SANs) of client certificates.
#  allowed-hostname: []

# CA certificates used to verify clients.
#  trusted-ca-file: ''

# Generate a self-signed certificate for client connections.
#  auto-tls: false

# Allowed common names of client certificates.
#  allowed-cn: []

# On metrics listeners, do not match a client's certificate against its address.
#  skip-client-san-verification: false

#ClientTLSInfo:

# Certificate revocation list for client certificates.
#  CRLFile: ''

#peer-transport-security:

# Server certificate for peer connections.
#  cert-file: ''

# Private key of --peer-cert-file.
#  key-file: ''

# Require a certificate from peers.
#  client-cert-auth: false

# Client certificate for peer connections; by default --peer-cert-file.
#  client-cert-file: ''

# Private key of --peer-client-cert-file.
#  client-key-file: ''

# CA certificates used to verify peers.
#  trusted-ca-file: ''

# Allowed common names of peer certificates.
#  allowed-cn: []

# Allowed host names (SANs) of peer certificates.
#  allowed-hostname: []

# Generate a self-signed certificate for peer connections.
#  auto-tls: false

# Do not check the SANs of a peer's client certificate against its address.
#  skip-client-san-verification: false

#PeerTLSInfo:

# Certificate revocation list for peer certificates.
#  CRLFile: ''

# Do not verify peers' server certificates.
#  InsecureSkipVerify: false

# Server name to verify peers against, instead of their host.
#  ServerName: ''
