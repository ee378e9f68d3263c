//! Queue lengths and rejected requests: metrics that etcd does not have.
//!
//! A member is a pipeline of queues: requests wait for the WAL, entries to be applied, changes for the
//! storage engine, and events for watch connections. A long queue shows which stage is the bottleneck.

use crate::registrar::{Buckets, Registrar};
use parking_lot::Mutex;
use prometheus::{Histogram, IntCounter, IntCounterVec, IntGauge, IntGaugeVec};
use std::collections::VecDeque;

/// Handles of `oxetcd_*`.
#[derive(Debug)]
pub struct QueueMetrics {
    /// Events queued for the Raft loop.
    pub raft_inbox: IntGauge,
    /// Entries per WAL append, which shows how well writes share an fsync.
    pub append_entries: Histogram,
    /// Entries that are committed and not applied yet.
    pub apply_backlog: IntGauge,
    /// Times the apply loop stalled on the storage engine.
    pub apply_held_back: IntCounter,
    /// Applied changes that are not yet committed to the storage engine.
    pub engine_pending_ops: IntGauge,
    /// Size of those changes, in bytes.
    pub engine_pending_bytes: IntGauge,
    /// Events dequeued by a watch connection, or discarded when it closed.
    pub watch_events_taken: IntCounter,
    /// Memory of the events that watch streams have not sent yet, in bytes.
    pub watch_memory_bytes: IntGauge,
    /// Active leases.
    pub leases: IntGauge,
    /// Successful reloads of TLS files.
    pub tls_reloads: IntCounter,
    /// Failed reloads of TLS files.
    pub tls_reload_failures: IntCounter,
    /// Successful reloads of JWT keys.
    pub jwt_key_reloads: IntCounter,
    /// Failed reloads of JWT keys.
    pub jwt_key_reload_failures: IntCounter,
    /// The memory budget and fair shares.
    pub overload: OverloadMetrics,
    certificate_expiry: IntGaugeVec,
    engine: IntGaugeVec,
    refused: IntCounterVec,
    transport_refused: IntCounterVec,
}

/// Why a request was rejected before it was proposed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refused {
    /// The apply backlog is too large.
    Backlog,
    /// The request is too large.
    Size,
    /// The space quota is exceeded.
    Quota,
}

impl QueueMetrics {
    pub(super) fn new(to: &Registrar<'_>) -> Self {
        let metrics = QueueMetrics {
            raft_inbox: to.gauge("oxetcd_raft_inbox_length", "Events queued for the Raft loop."),
            append_entries: to.histogram(
                "oxetcd_wal_append_entries",
                "Entries per WAL append.",
                Buckets { first: 1.0, count: 13 },
            ),
            apply_backlog: to
                .gauge("oxetcd_apply_backlog_entries", "Entries that are committed and not applied yet."),
            apply_held_back: to.counter(
                "oxetcd_apply_held_back_total",
                "Times the apply loop stalled on the storage engine.",
            ),
            engine_pending_ops: to.gauge(
                "oxetcd_engine_pending_operations",
                "Applied changes not yet committed to the storage engine.",
            ),
            engine_pending_bytes: to
                .gauge("oxetcd_engine_pending_bytes", "Bytes not yet committed to the storage engine."),
            watch_events_taken: to.counter(
                "oxetcd_watch_events_taken_total",
                "Events dequeued by a watch connection, or discarded when it closed.",
            ),
            watch_memory_bytes: to.gauge(
                "oxetcd_watch_memory_bytes",
                "Memory of the events that watch streams have not sent yet.",
            ),
            leases: to.gauge("oxetcd_leases", "Active leases."),
            tls_reloads: to.counter("oxetcd_tls_reloads_total", "Successful reloads of TLS files."),
            tls_reload_failures: to
                .counter("oxetcd_tls_reload_failures_total", "Failed reloads of TLS files."),
            jwt_key_reloads: to.counter("oxetcd_jwt_key_reloads_total", "Successful reloads of JWT keys."),
            jwt_key_reload_failures: to
                .counter("oxetcd_jwt_key_reload_failures_total", "Failed reloads of JWT keys."),
            overload: OverloadMetrics::new(to),
            certificate_expiry: to.gauges(
                "oxetcd_tls_certificate_expiry_timestamp_seconds",
                "Unix time at which the certificate in the file of this flag expires.",
                &["flag"],
            ),
            engine: to.gauges("oxetcd_engine_info", "1, with the storage engine in the label.", &["engine"]),
            refused: to.counters(
                "oxetcd_requests_refused_total",
                "Requests rejected before they were proposed, by reason.",
                &["reason"],
            ),
            transport_refused: to.counters(
                "oxetcd_transport_refused_total",
                "Connections and requests refused by TLS or HTTP, by reason.",
                &["reason"],
            ),
        };
        for why in [Refused::Backlog, Refused::Size, Refused::Quota] {
            metrics.refused.with_label_values(&[why.label()]);
        }
        metrics
    }

    /// Records the storage engine's name.
    pub fn identify_engine(&self, name: &str) {
        self.engine.with_label_values(&[name]).set(1);
    }

    /// Records when the certificate in the file of `flag` expires, in seconds since 1970.
    pub fn set_certificate_expiry(&self, flag: &str, not_after_s: i64) {
        self.certificate_expiry.with_label_values(&[flag]).set(not_after_s);
    }

    /// The transport has refused `total` connections or requests for `reason` so far.
    pub fn transport_refused(&self, reason: &str, total: u64) {
        let counter = self.transport_refused.with_label_values(&[reason]);
        counter.inc_by(total.saturating_sub(counter.get()));
    }

    /// Counts a rejected request.
    pub fn refuse(&self, why: Refused) {
        self.refused.with_label_values(&[why.label()]).inc();
    }
}

impl Refused {
    const fn label(self) -> &'static str {
        match self {
            Refused::Backlog => "backlog",
            Refused::Size => "size",
            Refused::Quota => "quota",
        }
    }
}

/// The most series of `oxetcd_held_back_total`. Beyond that, the one that was counted longest ago is dropped.
const MAX_SERIES: usize = 64;

/// Handles of the metrics about overload.
#[derive(Debug)]
pub struct OverloadMetrics {
    /// The whole memory budget, in bytes.
    pub budget_bytes: IntGauge,
    /// The memory of requests and responses in flight, in bytes.
    pub connection_bytes: IntGauge,
    held_back: IntCounterVec,
    /// The labels of its series, the most recent last.
    series: Mutex<VecDeque<(String, &'static str)>>,
}

impl OverloadMetrics {
    pub(super) fn new(to: &Registrar<'_>) -> Self {
        OverloadMetrics {
            budget_bytes: to.gauge("oxetcd_memory_budget_bytes", "Memory budget for work in flight."),
            connection_bytes: to
                .gauge("oxetcd_memory_connections_bytes", "Memory held by requests and responses in flight."),
            held_back: to.counters(
                "oxetcd_held_back_total",
                "Requests delayed or refused, and connections closed, under overload; the 64 most recent series.",
                &["client", "reason"],
            ),
            series: Mutex::default(),
        }
    }

    /// Counts that `client`, an IP address, was held back.
    pub fn held_back(&self, client: &str, reason: &'static str) {
        let mut series = self.series.lock();
        let known = series.iter().rposition(|labels| labels.0 == client && labels.1 == reason);
        let labels = known.and_then(|at| series.remove(at)).unwrap_or_else(|| (client.to_owned(), reason));
        series.push_back(labels);
        if series.len() > MAX_SERIES
            && let Some((client, reason)) = series.pop_front()
        {
            // Every listed series exists.
            let _ = self.held_back.remove_label_values(&[&client, reason]);
        }
        self.held_back.with_label_values(&[client, reason]).inc();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use prometheus::{Registry, core::Collector};

    #[test]
    fn only_the_most_recent_clients_keep_their_series() {
        let metrics = OverloadMetrics::new(&Registrar(&Registry::new()));
        for number in 0..1000 {
            metrics.held_back("greedy", "writes");
            metrics.held_back(&format!("user{number}"), "reads");
        }
        assert_eq!(metrics.held_back.collect()[0].get_metric().len(), MAX_SERIES);
        assert_eq!(metrics.held_back.with_label_values(&["greedy", "writes"]).get(), 1000);
    }
}
