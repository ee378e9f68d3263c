//! A member's Prometheus metrics, under the names that etcd's dashboards and alert rules use, and its traces.
//!
//! ```
//! let metrics = oxetcd_metrics::Metrics::new(Default::default());
//! assert!(metrics.render().contains("etcd_server_has_leader 0"));
//! ```
//!
//! Each subsystem has a struct of handles (`metrics.disk.wal_fsync`, `metrics.server.has_leader`). A handle
//! is an atomic behind an `Arc`, so counting needs no lock, lookup or label formatting. Labelled series are
//! resolved once: gRPC methods at construction, request outcomes at first use. Values that their owner
//! already tracks, such as the database size, are pulled at each scrape by the callbacks of
//! `Metrics::on_scrape`.
//!
//! Names, types, labels and buckets are etcd's, including gauges named `_total`. The few metrics of etcd that
//! do not apply here are listed in `ABSENT`, with reasons.

mod absent;
mod appends;
mod disk;
mod grpc;
mod health;
mod lease;
mod limits;
mod mvcc;
mod network;
mod op;
mod prefix;
mod process;
mod queues;
mod registrar;
mod server;
mod store;
#[cfg(test)]
mod tests;
#[cfg(feature = "otlp")]
mod trace_exporter;
mod trace_types;
#[cfg_attr(not(feature = "otlp"), path = "no_traces.rs")]
mod traces;

pub use absent::ABSENT;
pub use appends::{AppendStats, Rate};
pub use disk::DiskMetrics;
pub use grpc::{GrpcMethod, GrpcMetrics};
pub use health::HealthMetrics;
pub use lease::LeaseMetrics;
pub use limits::LimitMetrics;
pub use mvcc::MvccMetrics;
pub use network::{NetworkMetrics, PeerMetrics};
pub use op::Op;
pub use oxetcd_config::MetricsLevel;
pub use prefix::PrefixMetrics;
pub use queues::OverloadMetrics;
pub use queues::{QueueMetrics, Refused};
pub use registrar::Registrar;
pub use server::ServerMetrics;
pub use store::StoreMetrics;

use parking_lot::Mutex;
use process::ProcessMetrics;
use prometheus::{IntCounter, IntCounterVec, Registry};
use std::{fmt, sync::Arc, time::Duration};
pub use trace_types::{SpanValue, TracesError};
pub use traces::{ChildSpan, ParentSpan, Span, Traces};

type Sampler = Box<dyn Fn(&Metrics) + Send + Sync>;

/// All metrics of one member.
pub struct Metrics {
    /// Requests, proposals, leadership.
    pub server: ServerMetrics,
    /// The WAL, the storage engine and snapshot files.
    pub disk: DiskMetrics,
    /// Keys, revisions, compaction, watchers.
    pub mvcc: MvccMetrics,
    /// Leases.
    pub lease: LeaseMetrics,
    /// Bytes to and from clients and peers.
    pub network: NetworkMetrics,
    /// The v2 key tree.
    pub store: StoreMetrics,
    /// Health probes.
    pub health: HealthMetrics,
    /// Calls by gRPC method.
    pub grpc: GrpcMetrics,
    /// Distributed tracing. It is here because it is needed wherever metrics are.
    pub traces: Traces,
    /// Queues and back-pressure; etcd lacks these metrics.
    pub queues: QueueMetrics,
    /// The limits of users and prefixes.
    pub limits: LimitMetrics,
    /// Append statistics, for the v2 API only.
    pub appends: AppendStats,
    /// Requests dropped from the audit log.
    pub audit_dropped: IntCounter,
    /// Per-prefix metrics.
    pub prefixes: PrefixMetrics,
    process: ProcessMetrics,
    scrapes: IntCounterVec,
    samplers: Mutex<Vec<Sampler>>,
    registry: Registry,
}

impl Metrics {
    /// Drops the series and statistics of all peers for which `is_removed` holds. `local` is this member.
    pub fn forget_removed(&self, local: u64, is_removed: impl Fn(u64) -> bool) {
        for id in self.network.exported_members().into_iter().filter(|id| is_removed(*id)) {
            self.network.forget(local, id);
            self.appends.forget(id);
        }
    }

    /// All metrics at zero.
    pub fn new(level: MetricsLevel) -> Arc<Metrics> {
        let registry = Registry::new();
        let registrar = Registrar(&registry);
        let scrapes = registrar.counters(
            "promhttp_metric_handler_requests_total",
            "Scrapes served, by HTTP status code.",
            &["code"],
        );
        for code in ["200", "500", "503"] {
            scrapes.with_label_values(&[code]);
        }
        Arc::new(Metrics {
            server: ServerMetrics::new(&registrar),
            disk: DiskMetrics::new(&registrar),
            mvcc: MvccMetrics::new(&registrar),
            lease: LeaseMetrics::new(&registrar),
            network: NetworkMetrics::new(&registrar),
            store: StoreMetrics::new(&registrar),
            health: HealthMetrics::new(&registrar),
            grpc: GrpcMetrics::new(&registrar, level),
            queues: QueueMetrics::new(&registrar),
            limits: LimitMetrics::new(&registrar),
            traces: Traces::default(),
            appends: AppendStats::default(),
            audit_dropped: registrar.counter(
                "oxetcd_audit_dropped_total",
                "Requests dropped from the audit log because it was too slow or could not be written.",
            ),
            prefixes: PrefixMetrics::new(&registrar),
            process: ProcessMetrics::new(&registrar),
            scrapes,
            samplers: Mutex::new(Vec::new()),
            registry,
        })
    }

    /// Creates the metrics of an extra.
    pub fn registrar(&self) -> Registrar<'_> {
        Registrar(&self.registry)
    }

    /// Registers a callback that runs before every scrape, to update gauges.
    ///
    /// `sampler` runs on the scraping thread, and must not call `render` or `on_scrape`.
    pub fn on_scrape(&self, sampler: impl Fn(&Metrics) + Send + Sync + 'static) {
        self.samplers.lock().push(Box::new(sampler));
    }

    /// Renders all metrics in the Prometheus text format 0.0.4, sorted by name.
    pub fn render(&self) -> String {
        // The lock is held until the values are gathered. Otherwise a second scrape could replace some of
        // the gauges that a sampler sets together.
        let samplers = self.samplers.lock();
        for sampler in samplers.iter() {
            sampler(self);
        }
        self.process.refresh();
        let families = self.registry.gather();
        drop(samplers);
        let text = prometheus::TextEncoder::new()
            .encode_to_string(&families)
            .expect("a registry gathers only families that have a name and a sample");
        self.scrapes.with_label_values(&["200"]).inc();
        text
    }

    /// Records a leader change; ID 0 means no leader.
    pub fn leader_changed(&self, previous: u64, leader: u64, leads: bool) {
        self.server.has_leader.set(i64::from(leader != 0));
        self.server.is_leader.set(i64::from(leads));
        if leader != 0 && leader != previous {
            self.server.leader_changes.inc();
        }
    }

    /// Records a commit to the storage engine.
    pub fn backend_committed(&self, took: Duration) {
        self.disk.backend_commit.observe(took.as_secs_f64());
    }
}

impl fmt::Debug for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Metrics").finish_non_exhaustive()
    }
}
