//! The v2 key tree.

use crate::registrar::Registrar;
use prometheus::{IntCounter, IntCounterVec, IntGauge, IntGaugeVec};

/// Handles of `etcd_debugging_store_*`. The label of reads and writes is the action: `get`, `set`, `create`
/// ...
#[derive(Debug)]
pub struct StoreMetrics {
    /// All reads.
    pub reads: IntCounterVec,
    /// Reads that failed.
    pub reads_failed: IntCounterVec,
    /// All writes.
    pub writes: IntCounterVec,
    /// Writes that failed.
    pub writes_failed: IntCounterVec,
    /// Expired keys.
    pub expires: IntCounter,
    /// Watch requests.
    pub watch_requests: IntCounter,
    /// Watchers.
    pub watchers: IntGauge,
    sample_log_index: IntGaugeVec,
    sample_index: IntGaugeVec,
    sample_hash: IntGaugeVec,
}

impl StoreMetrics {
    pub(super) fn new(to: &Registrar<'_>) -> Self {
        let by_action = |name, help| to.counters(name, help, &["action"]);
        let by_sample = |name, help| to.gauges(name, help, &["sample"]);
        StoreMetrics {
            reads: by_action("etcd_debugging_store_reads_total", "Reads of v2 keys by this member."),
            reads_failed: by_action("etcd_debugging_store_reads_failed_total", "Failed reads of v2 keys."),
            writes: by_action("etcd_debugging_store_writes_total", "Writes of v2 keys seen."),
            writes_failed: by_action("etcd_debugging_store_writes_failed_total", "Failed writes of v2 keys."),
            expires: to.counter("etcd_debugging_store_expires_total", "Expired v2 keys."),
            watch_requests: to.counter("etcd_debugging_store_watch_requests_total", "v2 watch requests."),
            watchers: to.gauge("etcd_debugging_store_watchers", "v2 watchers."),
            sample_log_index: by_sample(
                "oxetcd_v2_sample_log_index",
                "Log index of a sample of the v2 tree. Members' samples with the same log index must be equal.",
            ),
            sample_index: by_sample("oxetcd_v2_sample_index", "The v2 index in a sample of the v2 tree."),
            sample_hash: by_sample(
                "oxetcd_v2_sample_hash",
                "Hash of all keys' indexes in a sample of the v2 tree.",
            ),
        }
    }

    /// Exports the sample of the v2 tree that is called `name`.
    pub fn set_sample(&self, name: &str, log_index: u64, index: u64, hash: u32) {
        self.sample_log_index.with_label_values(&[name]).set(log_index as i64);
        self.sample_index.with_label_values(&[name]).set(index as i64);
        self.sample_hash.with_label_values(&[name]).set(hash.into());
    }
}
