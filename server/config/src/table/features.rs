//! Flags of single features.

use crate::flag::{Flag, Kind::*, flag};

pub(super) const FEATURES: &[Flag] = &[
    flag(
        "corrupt-check-time",
        Duration,
        "4h0m0s",
        "Time between comparisons of the members' data; 0s for none (etcd's default).",
    ),
    flag("compact-hash-check-time", Duration, "1m0s", "Time between comparisons of compacted data."),
    flag("compaction-batch-limit", Int, "0", "Most revisions removed in one batch; 0 means 1000."),
    flag("compaction-sleep-interval", Duration, "0s", "Pause between batches; 0s means 10ms."),
    flag(
        "peer-skip-client-san-verification",
        Bool,
        "false",
        "Accept a peer's client certificate without checking the names in it.",
    )
    .at("peer-transport-security.skip-client-san-verification"),
    flag(
        "watch-progress-notify-interval",
        Duration,
        "0s",
        "Idle time before a watcher that asked for progress notifications gets one; 0s means 10m.",
    ),
    flag("warning-apply-duration", Duration, "100ms", "Entries that take longer to apply are logged."),
    flag(
        "bootstrap-defrag-threshold-megabytes",
        Uint,
        "0",
        "Defragment at startup if that frees at least this many megabytes; 0 for never.",
    ),
    flag(
        "auto-disarm-nospace",
        Bool,
        "false",
        "Disarm a member's NOSPACE alarm once deletions and compaction have freed enough space. Not a flag of etcd.",
    ),
    flag(
        "stop-export-timeout",
        Duration,
        "1m0s",
        "Timeout for copying the data of an engine other than bolt into member/snap/db at shutdown, so that \
         etcd's own server can start on it; 0s for no copy. Not a flag of etcd.",
    ),
    flag("max-learners", Int, "1", "Most learners in the cluster."),
    flag(
        "raise-cluster-version",
        Bool,
        "false",
        "Raise the cluster version as soon as all members support it, as etcd does; otherwise an operator raises it.",
    ),
    flag("downgrade-check-time", Duration, "5s", "Time between downgrade checks; 0s for none."),
    flag(
        "snapshot-catchup-entries",
        Uint,
        "5000",
        "Log entries kept after taking a snapshot, so that slow followers can catch up.",
    ),
];

pub(super) const UNSAFE: &[Flag] = &[
    flag("force-new-cluster", Bool, "false", "Start a single-member cluster from this member's data."),
    flag("unsafe-no-fsync", Bool, "false", "Skip fsync: a crash then loses data."),
];
