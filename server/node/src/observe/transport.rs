//! Exports the process-wide counters of the transport and TLS crates.

use oxetcd_metrics::Metrics;
use oxetcd_transport::server::refusal_counts;
use parking_lot::Mutex;

/// Exports how often changed certificate files were reloaded.
pub(crate) fn count_reloads(metrics: &Metrics) {
    metrics.on_scrape(|metrics| {
        let now = oxetcd_tls::reloads();
        let queues = &metrics.queues;
        for (counter, value) in [(&queues.tls_reloads, now.done), (&queues.tls_reload_failures, now.failed)] {
            counter.inc_by(value.saturating_sub(counter.get()));
        }
    });
}

/// Exports the counts of refused connections and requests.
pub(crate) fn count_refusals(metrics: &Metrics) {
    // Two scrapes at once would both add the difference.
    let scraping = Mutex::new(());
    metrics.on_scrape(move |metrics| {
        let _scraping = scraping.lock();
        for (reason, total) in refusal_counts() {
            metrics.queues.transport_refused(reason, total);
        }
    });
}
