//! Flags of individual features.

use crate::flags;

flags! {
    pub FEATURES_FLAGS:
    /// Interval of the corruption check, which compares the members' hashes; 0s (etcd's default) disables it.
    CORRUPT_CHECK_TIME: Duration = "corrupt-check-time", "4h0m0s";
    /// Interval of the compaction hash check.
    COMPACT_HASH_CHECK_TIME: Duration = "compact-hash-check-time", "1m0s";
    /// Maximum revisions removed per compaction batch; 0 means 1000.
    COMPACTION_BATCH_LIMIT: Int = "compaction-batch-limit", "0";
    /// Pause between compaction batches; 0s means 10ms.
    COMPACTION_SLEEP_INTERVAL: Duration = "compaction-sleep-interval", "0s";
    /// Do not check the SANs of a peer's client certificate against its address.
    PEER_SKIP_CLIENT_SAN_VERIFICATION: Bool = "peer-skip-client-san-verification", "false",
        at("peer-transport-security.skip-client-san-verification");
    /// Idle time before a watcher that asked for progress notifications gets one; 0s means 10m.
    WATCH_PROGRESS_NOTIFY_INTERVAL: Duration = "watch-progress-notify-interval", "0s";
    /// Log a warning if applying an entry takes longer.
    WARNING_APPLY_DURATION: Duration = "warning-apply-duration", "100ms";
    /// Defragment at startup if that frees at least this many megabytes; 0 disables it.
    BOOTSTRAP_DEFRAG_THRESHOLD_MEGABYTES: Uint = "bootstrap-defrag-threshold-megabytes", "0";
    /// Defragment automatically when at least this percentage of the database is unused; 0 disables it. Not a
    /// flag of etcd.
    AUTO_DEFRAG_FREE_PERCENT: Uint = "auto-defrag-free-percent", "0", reloads();
    /// Defragment automatically only if at least this many megabytes are unused too. Not a flag of etcd.
    AUTO_DEFRAG_FREE_MEGABYTES: Uint = "auto-defrag-free-megabytes", "100", reloads();
    /// Disarm a member's NOSPACE alarm once deletions and compaction have freed enough space. Not a flag of
    /// etcd.
    AUTO_DISARM_NOSPACE: Bool = "auto-disarm-nospace", "false", reloads();
    /// Timeout for exporting the data of an engine other than bolt to member/snap/db at shutdown, so that the
    /// official etcd can start on it; 0s disables the export. Not a flag of etcd.
    STOP_EXPORT_TIMEOUT: Duration = "stop-export-timeout", "1m0s";
    /// Memory for requests, responses, events and writes in flight; 0 is a quarter of the cgroup's limit, or
    /// of physical memory. Not a flag of etcd.
    MEMORY_BUDGET_BYTES: Uint = "memory-budget-bytes", "0";
    /// Maximum number of learners in the cluster.
    MAX_LEARNERS: Int = "max-learners", "1";
    /// Let this learner serve clients as a follower does, and keep it from being promoted. Not a flag of etcd.
    REPLICA: Bool = "replica", "false";
    /// Raise the cluster version as soon as all members support it, as etcd does; otherwise an operator
    /// raises it. Not a flag of etcd.
    RAISE_CLUSTER_VERSION: Bool = "raise-cluster-version", "false";
    /// Interval of downgrade status checks; 0s disables them.
    DOWNGRADE_CHECK_TIME: Duration = "downgrade-check-time", "5s";
    /// Log entries kept after taking a snapshot, so that slow followers can catch up.
    SNAPSHOT_CATCHUP_ENTRIES: Uint = "snapshot-catchup-entries", "5000";
}

flags! {
    pub UNSAFE_FLAGS:
    /// Start a single-member cluster from this member's data.
    FORCE_NEW_CLUSTER: Bool = "force-new-cluster", "false";
    /// Skip fsync: a crash then loses data.
    UNSAFE_NO_FSYNC: Bool = "unsafe-no-fsync", "false";
}
