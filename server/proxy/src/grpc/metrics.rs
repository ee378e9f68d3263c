//! The proxy's metrics, under etcd's names.

use http::{Request, Response};
use oxetcd_transport::server::refusal_counts;
use prometheus::{IntCounter, IntCounterVec, IntGauge, Opts, Registry, TextEncoder, core::Collector};
use tonic::body::Body;

/// The registry and its metrics.
pub(crate) struct Metrics {
    registry: Registry,
    pub(crate) meter: Option<Box<dyn Meter>>,
    /// Watchers coalesced into an existing upstream watch.
    pub(crate) watchers_coalescing: IntGauge,
    /// Events delivered to additional watchers of a coalesced watch.
    pub(crate) events_coalescing: IntCounter,
    /// Responses in the cache.
    pub(crate) cache_keys: IntGauge,
    /// Reads served from the cache.
    pub(crate) cache_hits: IntCounter,
    /// Serializable reads that missed the cache.
    pub(crate) cache_misses: IntCounter,
}

impl Metrics {
    pub(crate) fn new(meter: Option<Box<dyn Meter>>) -> Self {
        let name = |name: &str| format!("etcd_grpc_proxy_{name}_total");
        let counter =
            |of: &str, help: &str| IntCounter::new(name(of), help).expect("the name is a valid constant");
        let gauge =
            |of: &str, help: &str| IntGauge::new(name(of), help).expect("the name is a valid constant");
        let metrics = Metrics {
            registry: Registry::new(),
            meter,
            watchers_coalescing: gauge(
                "watchers_coalescing",
                "Watchers coalesced into an existing upstream watch.",
            ),
            events_coalescing: counter(
                "events_coalescing",
                "Events delivered to additional watchers of a coalesced watch.",
            ),
            cache_keys: gauge("cache_keys", "Responses in the cache."),
            cache_hits: counter("cache_hits", "Reads served from the cache."),
            cache_misses: counter("cache_misses", "Serializable reads that missed the cache."),
        };
        let all: [Box<dyn Collector>; 5] = [
            Box::new(metrics.watchers_coalescing.clone()),
            Box::new(metrics.events_coalescing.clone()),
            Box::new(metrics.cache_keys.clone()),
            Box::new(metrics.cache_hits.clone()),
            Box::new(metrics.cache_misses.clone()),
        ];
        for collector in all {
            metrics.registry.register(collector).expect("each name is registered once");
        }
        metrics
    }

    /// Renders all metrics in Prometheus' text format.
    pub(crate) fn text(&self) -> String {
        let families = [self.registry.gather(), refusals().collect()].concat();
        let own = TextEncoder::new().encode_to_string(&families).unwrap_or_default();
        own + &self.meter.as_ref().map(|meter| meter.render()).unwrap_or_default()
    }
}

/// The transport's current counts, under the name that members use.
fn refusals() -> IntCounterVec {
    let help = "Connections and requests refused by TLS or HTTP, by reason.";
    let counters = IntCounterVec::new(Opts::new("oxetcd_transport_refused_total", help), &["reason"]);
    let counters = counters.expect("the name is a valid constant");
    for (reason, total) in refusal_counts() {
        counters.with_label_values(&[reason]).inc_by(total);
    }
    counters
}

// Metrics of calls and of the process, which the embedding program provides.

/// Wraps the response to one call. It is dropped uncalled if the client cancels first.
pub type OnAnswer = Box<dyn FnOnce(Response<Body>) -> Response<Body> + Send>;

/// Counts the calls of a proxy: see [`Proxy::with_meter`](super::Proxy::with_meter).
pub trait Meter: Send + Sync {
    /// Called at the start of each gRPC call. Returns the request to serve.
    fn begin(&self, request: Request<Body>) -> (Request<Body>, OnAnswer);

    /// Series in Prometheus' text format, which `/proxy/metrics` appends to the proxy's own.
    fn render(&self) -> String;
}
