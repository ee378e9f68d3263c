//! Flags of one member: data location, listeners and limits.

use crate::flag::{Effect::*, Flag, Kind::*, flag};

pub(super) const MEMBER: &[Flag] = &[
    flag("name", Text, "default", "Name of this member."),
    flag("data-dir", Text, "", "Data directory; ${name}.etcd when not given."),
    flag("wal-dir", Text, "", "Directory of the write-ahead log, if outside the data directory."),
    flag(
        "backend",
        Text,
        "auto",
        "Storage engine: bolt, lmdb, sled, rocksdb or memory; auto detects it from existing data, and \
         otherwise uses bolt. Not a flag of etcd.",
    ),
    flag(
        "container-defaults",
        Bool,
        "false",
        "Default to the data directory /var/lib/etcd and to clients at http://0.0.0.0:2379, as the \
         images do. Not a flag of etcd.",
    )
    .no_key(),
    flag("snapshot-count", Uint, "10000", "Number of committed entries between snapshots."),
    flag("heartbeat-interval", Uint, "100", "Heartbeat interval, in milliseconds."),
    flag("election-timeout", Uint, "1000", "Time without a heartbeat before an election, in milliseconds."),
    flag("initial-election-tick-advance", Bool, "true", "Shorten the first election timeout after startup."),
    flag("listen-peer-urls", Urls, "http://localhost:2380", "URLs to listen on for peer traffic."),
    flag(
        "listen-client-urls",
        Urls,
        "http://localhost:2379",
        "URLs to listen on for client traffic: gRPC, and HTTP unless --listen-client-http-urls is set.",
    ),
    flag("listen-client-http-urls", Urls, "", "URLs to listen on for HTTP client traffic only."),
    flag("max-snapshots", Uint, "5", "Snapshot files to keep; 0 keeps all.")
        .with_effect(Deprecated("--max-snapshots is deprecated in 3.6 and will be decommissioned in 3.8")),
    flag("max-wals", Uint, "5", "WAL files to keep; 0 keeps all."),
    flag("memory-mlock", Bool, "false", "Lock the process's memory (mlock) to prevent swapping."),
    flag(
        "quota-backend-bytes",
        Int,
        "0",
        "Space quota in bytes, beyond which only reads and deletions are accepted; 0 means 2 GiB, a \
         negative value no limit.",
    ),
    flag("backend-bbolt-freelist-type", Text, "", "bbolt's freelist type: map or array.")
        .with_effect(Never("no storage engine here uses bbolt's freelist types")),
    flag(
        "backend-batch-interval",
        Duration,
        "0s",
        "Maximum time before a batch is committed to the storage engine; 0s means 100ms.",
    ),
    flag(
        "backend-batch-limit",
        Int,
        "0",
        "Maximum operations before a batch is committed to the storage engine; 0 means 10000.",
    ),
    flag("max-txn-ops", Uint, "128", "Maximum operations in one branch of a transaction."),
    flag("max-request-bytes", Uint, "1572864", "Maximum size of a client request, in bytes."),
    flag("max-concurrent-streams", Uint32, "4294967295", "Maximum concurrent streams per client connection."),
    flag("grpc-keepalive-min-time", Duration, "5s", "Minimum interval between a client's pings.")
        .with_effect(Never("every ping is answered, and no client is disconnected for sending them")),
    flag(
        "grpc-keepalive-interval",
        Duration,
        "2h0m0s",
        "Idle time after which a client connection is pinged; 0s disables pings.",
    ),
    flag(
        "grpc-keepalive-timeout",
        Duration,
        "20s",
        "Timeout of a keepalive ping to a client; 0s disables pings.",
    ),
    flag("socket-reuse-port", Bool, "false", "Let several processes listen on one port (SO_REUSEPORT).")
        .at("socket-options.reuse-port"),
    flag(
        "socket-reuse-address",
        Bool,
        "false",
        "Listen on an address that still has connections in TIME_WAIT (SO_REUSEADDR).",
    )
    .at("socket-options.reuse-address"),
    flag("enable-grpc-gateway", Bool, "true", "Serve the v3 API as JSON over HTTP, as well as gRPC."),
    flag(
        "enable-console",
        Bool,
        "true",
        "Serve the browser console at /console/, if the JSON gateway is enabled. Not a flag of etcd.",
    ),
    flag("raft-read-timeout", Duration, "5s", "Read timeout on peer connections; at least 5s.").no_key(),
    flag(
        "enable-v2",
        Bool,
        "true",
        "Serve the v2 API. A cluster that was migrated from etcd accepts v2 writes only if this is given. Not a flag of etcd.",
    ),
    flag("raft-write-timeout", Duration, "5s", "Write timeout on peer connections; at least 5s.").no_key(),
    flag("feature-gates", Gates, "", "Feature gates to enable or disable, as Name=true,Other=false."),
];
