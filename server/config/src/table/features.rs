//! Flags of individual features.

use crate::flag::{Flag, Kind::*, flag};

pub(super) const FEATURES: &[Flag] = &[
    flag(
        "corrupt-check-time",
        Duration,
        "4h0m0s",
        "Interval of the corruption check, which compares the members' hashes; 0s (etcd's default) disables it.",
    ),
    flag("compact-hash-check-time", Duration, "1m0s", "Interval of the compaction hash check."),
    flag("compaction-batch-limit", Int, "0", "Maximum revisions removed per compaction batch; 0 means 1000."),
    flag("compaction-sleep-interval", Duration, "0s", "Pause between compaction batches; 0s means 10ms."),
    flag(
        "peer-skip-client-san-verification",
        Bool,
        "false",
        "Do not check the SANs of a peer's client certificate against its address.",
    )
    .at("peer-transport-security.skip-client-san-verification"),
    flag(
        "watch-progress-notify-interval",
        Duration,
        "0s",
        "Idle time before a watcher that asked for progress notifications gets one; 0s means 10m.",
    ),
    flag("warning-apply-duration", Duration, "100ms", "Log a warning if applying an entry takes longer."),
    flag(
        "bootstrap-defrag-threshold-megabytes",
        Uint,
        "0",
        "Defragment at startup if that frees at least this many megabytes; 0 disables it.",
    ),
    flag(
        "auto-defrag-free-percent",
        Uint,
        "0",
        "Defragment automatically when at least this percentage of the database is unused; 0 disables it. Not a flag of etcd.",
    ),
    flag(
        "auto-defrag-free-megabytes",
        Uint,
        "100",
        "Defragment automatically only if at least this many megabytes are unused too. Not a flag of etcd.",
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
        "Timeout for exporting the data of an engine other than bolt to member/snap/db at shutdown, so \
         that the official etcd can start on it; 0s disables the export. Not a flag of etcd.",
    ),
    flag(
        "memory-budget-bytes",
        Uint,
        "0",
        "Memory for requests, responses, events and writes in flight; 0 is a quarter of the cgroup's limit, or of \
         physical memory. Not a flag of etcd.",
    ),
    flag("max-learners", Int, "1", "Maximum number of learners in the cluster."),
    flag(
        "raise-cluster-version",
        Bool,
        "false",
        "Raise the cluster version as soon as all members support it, as etcd does; otherwise an operator raises it. Not a flag of etcd.",
    ),
    flag("downgrade-check-time", Duration, "5s", "Interval of downgrade status checks; 0s disables them."),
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
