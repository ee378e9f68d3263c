//! Flags of etcd 3.5 and 3.6 that 3.7 removed, and their successors.

use super::all;
use crate::flag::{Flag, Kind, Kind::*, flag};

/// A flag of an older release. Its help says what to use instead; it has no default.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Legacy {
    pub(crate) flag: Flag,
    pub(crate) successor: Successor,
}

/// The replacement of an old flag.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Successor {
    Flag(&'static Flag),
    Gate(&'static str),
    /// The feature was removed. Values that enable it are rejected.
    None,
}

/// `--experimental-NAME` is now `--NAME`.
macro_rules! renamed {
    ($name:literal, $new:ident) => {
        Legacy {
            flag: flag(concat!("experimental-", $name), all::$new.flag.kind, "", concat!("use --", $name)),
            successor: Successor::Flag(&all::$new.flag),
        }
    };
}

/// `--experimental-NAME` is now a feature gate.
macro_rules! gated {
    ($name:literal, $gate:literal) => {
        Legacy {
            flag: flag(
                concat!("experimental-", $name),
                Bool,
                "",
                concat!("use --feature-gates=", $gate, "=true"),
            ),
            successor: Successor::Gate($gate),
        }
    };
}

const fn gone(name: &'static str, kind: Kind, instead: &'static str) -> Legacy {
    Legacy { flag: flag(name, kind, "", instead), successor: Successor::None }
}

const NO_PROXY: &str = "there is no v2 proxy, so any value is accepted";
pub(crate) const DISCOVERY: Legacy = gone(
    "discovery",
    Text,
    "v2 discovery is accepted only for a member that has data; a new one needs --discovery-token and \
         --discovery-endpoints",
);
pub(crate) const ENABLE_V2V3: Legacy = gone(
    "experimental-enable-v2v3",
    Text,
    "the v2 API has its own tree, not v3 keys; a prefix is accepted only with --enable-v2=false",
);
pub(crate) const PROXY: Legacy =
    gone("proxy", Choice(&["off", "readonly", "on"]), "there is no v2 proxy, so only off is accepted");

pub(crate) const LEGACY: &[Legacy] = &[
    renamed!("bootstrap-defrag-threshold-megabytes", BOOTSTRAP_DEFRAG_THRESHOLD_MEGABYTES),
    gated!("compact-hash-check-enabled", "CompactHashCheck"),
    renamed!("compact-hash-check-time", COMPACT_HASH_CHECK_TIME),
    renamed!("compaction-batch-limit", COMPACTION_BATCH_LIMIT),
    renamed!("compaction-sleep-interval", COMPACTION_SLEEP_INTERVAL),
    renamed!("corrupt-check-time", CORRUPT_CHECK_TIME),
    renamed!("distributed-tracing-address", DISTRIBUTED_TRACING_ADDRESS),
    renamed!("distributed-tracing-instance-id", DISTRIBUTED_TRACING_INSTANCE_ID),
    renamed!("distributed-tracing-sampling-rate", DISTRIBUTED_TRACING_SAMPLING_RATE),
    renamed!("distributed-tracing-service-name", DISTRIBUTED_TRACING_SERVICE_NAME),
    renamed!("downgrade-check-time", DOWNGRADE_CHECK_TIME),
    renamed!("enable-distributed-tracing", ENABLE_DISTRIBUTED_TRACING),
    gated!("enable-lease-checkpoint", "LeaseCheckpoint"),
    gated!("enable-lease-checkpoint-persist", "LeaseCheckpointPersist"),
    gated!("initial-corrupt-check", "InitialCorruptCheck"),
    renamed!("memory-mlock", MEMORY_MLOCK),
    renamed!("peer-skip-client-san-verification", PEER_SKIP_CLIENT_SAN_VERIFICATION),
    renamed!("snapshot-catchup-entries", SNAPSHOT_CATCHUP_ENTRIES),
    gated!("stop-grpc-service-on-defrag", "StopGRPCServiceOnDefrag"),
    gated!("txn-mode-write-with-shared-buffer", "TxnModeWriteWithSharedBuffer"),
    renamed!("warning-apply-duration", WARNING_APPLY_DURATION),
    renamed!("warning-unary-request-duration", WARNING_UNARY_REQUEST_DURATION),
    renamed!("watch-progress-notify-interval", WATCH_PROGRESS_NOTIFY_INTERVAL),
    DISCOVERY,
    gone("discovery-proxy", Text, "there is no v2 discovery, so any value is accepted"),
    ENABLE_V2V3,
    PROXY,
    gone("proxy-dial-timeout", Uint, NO_PROXY),
    gone("proxy-failure-wait", Uint, NO_PROXY),
    gone("proxy-read-timeout", Uint, NO_PROXY),
    gone("proxy-refresh-interval", Uint, NO_PROXY),
    gone("proxy-write-timeout", Uint, NO_PROXY),
];

/// A flag of older releases that etcd 3.7 no longer has.
#[derive(Clone, Copy, Debug)]
pub struct Removed {
    /// Its name.
    pub name: &'static str,
    /// Its replacement, or why there is none.
    pub instead: &'static str,
}

/// Flags of etcd 3.5 and 3.6 that 3.7 does not have. Here they still work, with a warning.
pub const REMOVED: &[Removed] = &{
    let mut removed = [Removed { name: "", instead: "" }; LEGACY.len()];
    let mut at = 0;
    while at < LEGACY.len() {
        removed[at] = Removed { name: LEGACY[at].flag.name, instead: LEGACY[at].flag.help };
        at += 1;
    }
    removed
};
