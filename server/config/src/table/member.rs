//! Flags of one member: data location, listeners and limits.

use crate::{flag::Effect::*, flags};

flags! {
    pub MEMBER_FLAGS:
    /// Name of this member.
    NAME: Text = "name", "default";
    /// Data directory; ${name}.etcd when not given.
    DATA_DIR: Text = "data-dir", "";
    /// Directory of the write-ahead log, if outside the data directory.
    WAL_DIR: Text = "wal-dir", "";
    /// Storage engine: bolt, lmdb, sled, rocksdb or memory; auto detects it from existing data, and otherwise
    /// uses bolt. Not a flag of etcd.
    BACKEND: Text = "backend", "auto";
    /// Default to the data directory /var/lib/etcd and to clients at http://0.0.0.0:2379, as the images do.
    /// Not a flag of etcd.
    CONTAINER_DEFAULTS: Bool = "container-defaults", "false", no_key();
    /// Number of committed entries between snapshots.
    SNAPSHOT_COUNT: Uint = "snapshot-count", "10000";
    /// Heartbeat interval, in milliseconds.
    HEARTBEAT_INTERVAL: Uint = "heartbeat-interval", "100";
    /// Time without a heartbeat before an election, in milliseconds.
    ELECTION_TIMEOUT: Uint = "election-timeout", "1000";
    /// Shorten the first election timeout after startup.
    INITIAL_ELECTION_TICK_ADVANCE: Bool = "initial-election-tick-advance", "true";
    /// URLs to listen on for peer traffic.
    LISTEN_PEER_URLS: Urls = "listen-peer-urls", "http://localhost:2380";
    /// URLs to listen on for client traffic: gRPC, and HTTP unless --listen-client-http-urls is set.
    LISTEN_CLIENT_URLS: Urls = "listen-client-urls", "http://localhost:2379";
    /// URLs to listen on for HTTP client traffic only.
    LISTEN_CLIENT_HTTP_URLS: Urls = "listen-client-http-urls", "";
    /// Snapshot files to keep; 0 keeps all.
    MAX_SNAPSHOTS: Uint = "max-snapshots", "5",
        with_effect(Deprecated("--max-snapshots is deprecated in 3.6 and will be decommissioned in 3.8"));
    /// WAL files to keep; 0 keeps all.
    MAX_WALS: Uint = "max-wals", "5";
    /// Lock the process's memory (mlock) to prevent swapping.
    MEMORY_MLOCK: Bool = "memory-mlock", "false";
    /// Space quota in bytes, beyond which only reads and deletions are accepted; 0 means 2 GiB, a negative
    /// value no limit.
    QUOTA_BACKEND_BYTES: Int = "quota-backend-bytes", "0", reloads();
    /// bbolt's freelist type: map or array.
    BACKEND_BBOLT_FREELIST_TYPE: Text = "backend-bbolt-freelist-type", "",
        with_effect(Never("no storage engine here uses bbolt's freelist types"));
    /// Maximum time before a batch is committed to the storage engine; 0s means 100ms.
    BACKEND_BATCH_INTERVAL: Duration = "backend-batch-interval", "0s";
    /// Maximum operations before a batch is committed to the storage engine; 0 means 10000.
    BACKEND_BATCH_LIMIT: Int = "backend-batch-limit", "0";
    /// Maximum operations in one branch of a transaction.
    MAX_TXN_OPS: Uint = "max-txn-ops", "128";
    /// Maximum size of a client request, in bytes.
    MAX_REQUEST_BYTES: Uint = "max-request-bytes", "1572864";
    /// Maximum concurrent streams per client connection.
    MAX_CONCURRENT_STREAMS: Uint32 = "max-concurrent-streams", "4294967295";
    /// Minimum interval between a client's pings.
    GRPC_KEEPALIVE_MIN_TIME: Duration = "grpc-keepalive-min-time", "5s",
        with_effect(Never("every ping is answered, and no client is disconnected for sending them"));
    /// Idle time after which a client connection is pinged; 0s disables pings.
    GRPC_KEEPALIVE_INTERVAL: Duration = "grpc-keepalive-interval", "2h0m0s";
    /// Timeout of a keepalive ping to a client; 0s disables pings.
    GRPC_KEEPALIVE_TIMEOUT: Duration = "grpc-keepalive-timeout", "20s";
    /// Let several processes listen on one port (SO_REUSEPORT).
    SOCKET_REUSE_PORT: Bool = "socket-reuse-port", "false", at("socket-options.reuse-port");
    /// Listen on an address that still has connections in TIME_WAIT (SO_REUSEADDR).
    SOCKET_REUSE_ADDRESS: Bool = "socket-reuse-address", "false", at("socket-options.reuse-address");
    /// Serve the v3 API as JSON over HTTP, as well as gRPC.
    ENABLE_GRPC_GATEWAY: Bool = "enable-grpc-gateway", "true";
    /// Read timeout on peer connections; at least 5s.
    RAFT_READ_TIMEOUT: Duration = "raft-read-timeout", "5s", no_key();
    /// Serve the v2 API. A cluster that was migrated from etcd accepts v2 writes only if this is given. Not a
    /// flag of etcd.
    ENABLE_V2: Bool = "enable-v2", "true";
    /// Write timeout on peer connections; at least 5s.
    RAFT_WRITE_TIMEOUT: Duration = "raft-write-timeout", "5s", no_key();
    /// Feature gates to enable or disable, as Name=true,Other=false.
    FEATURE_GATES: Gates = "feature-gates", "";
}
