//! `--metrics-prefixes`: metrics of the keys under configured prefixes.
//!
//! Changes are counted when they are applied, so every member counts all puts, transactions and lease
//! expiries. Reads are counted by the member that serves them. Prefixes may be nested; a key counts for each
//! one that it matches.

use crate::registrar::Registrar;
use oxetcd_api::{Event, EventKind};
use prometheus::{IntCounter, IntGauge, Registry};

/// Per-prefix metrics.
#[derive(Debug)]
pub struct PrefixMetrics(Vec<OfPrefix>);

#[derive(Debug)]
struct OfPrefix {
    prefix: Vec<u8>,
    puts: IntCounter,
    put_bytes: IntCounter,
    deletes: IntCounter,
    ranges: IntCounter,
    keys: IntGauge,
}

impl PrefixMetrics {
    /// Registers one set of metrics for each of the distinct `prefixes`.
    pub(super) fn new(registry: &Registry, prefixes: &[String]) -> Self {
        let to = Registrar(registry);
        let labels = &["prefix"];
        let counters = |name: &str, help: &str| to.counters(&format!("oxetcd_prefix_{name}"), help, labels);
        let puts = counters("puts_total", "Applied puts of keys with the prefix.");
        let put_bytes = counters("put_bytes_total", "Record bytes written by puts with the prefix.");
        let deletes = counters("deletes_total", "Applied deletions of keys with the prefix.");
        let ranges = counters("ranges_total", "Range reads on this member whose start key has the prefix.");
        let keys = to.gauges("oxetcd_prefix_keys", "Current number of keys with the prefix.", labels);
        let of = |prefix: &String| {
            let label = &[prefix.as_str()];
            OfPrefix {
                prefix: prefix.clone().into_bytes(),
                puts: puts.with_label_values(label),
                put_bytes: put_bytes.with_label_values(label),
                deletes: deletes.with_label_values(label),
                ranges: ranges.with_label_values(label),
                keys: keys.with_label_values(label),
            }
        };
        PrefixMetrics(prefixes.iter().map(of).collect())
    }

    fn of<'a>(&'a self, key: &'a [u8]) -> impl Iterator<Item = &'a OfPrefix> + 'a {
        self.0.iter().filter(move |one| key.starts_with(&one.prefix))
    }

    /// Counts applied changes.
    pub fn changed(&self, events: &[Event]) {
        for event in events {
            for one in self.of(&event.key) {
                match event.kind {
                    EventKind::Put => {
                        one.puts.inc();
                        one.put_bytes.inc_by(event.kv.len() as u64);
                    }
                    EventKind::Delete => one.deletes.inc(),
                }
            }
        }
    }

    /// Counts a range read that starts at `key`.
    pub fn read(&self, key: &[u8]) {
        for one in self.of(key) {
            one.ranges.inc();
        }
    }

    /// Updates the key counts; `count` returns the number of keys with a prefix.
    pub fn count_keys(&self, count: impl Fn(&[u8]) -> i64) {
        for one in &self.0 {
            one.keys.set(count(&one.prefix));
        }
    }
}
