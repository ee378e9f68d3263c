//! The memory budget, and the clients that were held back.

use crate::registrar::Registrar;
use parking_lot::Mutex;
use prometheus::{IntCounterVec, IntGauge};
use std::collections::VecDeque;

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
