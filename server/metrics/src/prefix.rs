//! `--metrics-prefixes`: metrics of the keys under configured prefixes.
//!
//! Changes are counted when they are applied, so every member counts all puts, transactions and lease
//! expiries. Reads are counted by the member that serves them. Prefixes may be nested; a key counts for each
//! one that it matches.

use crate::registrar::Registrar;
use arc_swap::ArcSwap;
use oxetcd_api::{Event, EventKind};
use prometheus::{IntCounter, IntCounterVec, IntGauge, IntGaugeVec};

/// Per-prefix metrics.
#[derive(Debug)]
pub struct PrefixMetrics {
    puts: IntCounterVec,
    put_bytes: IntCounterVec,
    deletes: IntCounterVec,
    ranges: IntCounterVec,
    keys: IntGaugeVec,
    current: ArcSwap<Vec<OfPrefix>>,
}

#[derive(Debug)]
struct OfPrefix {
    prefix: String,
    puts: IntCounter,
    put_bytes: IntCounter,
    deletes: IntCounter,
    ranges: IntCounter,
    keys: IntGauge,
}

impl OfPrefix {
    fn matches(&self, key: &[u8]) -> bool {
        key.starts_with(self.prefix.as_bytes())
    }
}

impl PrefixMetrics {
    /// Registers the metrics, which have no series until they get prefixes.
    pub(super) fn new(to: &Registrar<'_>) -> Self {
        let labels = &["prefix"];
        let counters = |name: &str, help: &str| to.counters(&format!("oxetcd_prefix_{name}"), help, labels);
        PrefixMetrics {
            puts: counters("puts_total", "Applied puts of keys with the prefix."),
            put_bytes: counters("put_bytes_total", "Record bytes written by puts with the prefix."),
            deletes: counters("deletes_total", "Applied deletions of keys with the prefix."),
            ranges: counters("ranges_total", "Range reads on this member whose start key has the prefix."),
            keys: to.gauges("oxetcd_prefix_keys", "Current number of keys with the prefix.", labels),
            current: ArcSwap::default(),
        }
    }

    /// Exports one set of series for each of the distinct `prefixes`, and removes all others. A prefix that
    /// stays keeps its counts.
    pub fn set(&self, prefixes: &[String]) {
        let of = |prefix: &String| {
            let label = &[prefix.as_str()];
            OfPrefix {
                prefix: prefix.clone(),
                puts: self.puts.with_label_values(label),
                put_bytes: self.put_bytes.with_label_values(label),
                deletes: self.deletes.with_label_values(label),
                ranges: self.ranges.with_label_values(label),
                keys: self.keys.with_label_values(label),
            }
        };
        let previous = self.current.swap(Vec::from_iter(prefixes.iter().map(of)).into());
        for removed in previous.iter().filter(|one| !prefixes.contains(&one.prefix)) {
            let label = &[removed.prefix.as_str()];
            for counters in [&self.puts, &self.put_bytes, &self.deletes, &self.ranges] {
                let _ = counters.remove_label_values(label);
            }
            let _ = self.keys.remove_label_values(label);
        }
    }

    /// Whether no prefix is counted.
    pub fn is_empty(&self) -> bool {
        self.current.load().is_empty()
    }

    /// Counts applied changes.
    pub fn changed(&self, events: &[Event]) {
        for one in self.current.load().iter() {
            for event in events.iter().filter(|event| one.matches(&event.key)) {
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
        for one in self.current.load().iter().filter(|one| one.matches(key)) {
            one.ranges.inc();
        }
    }

    /// Updates the key counts; `count` returns the number of keys with a prefix.
    pub fn count_keys(&self, count: impl Fn(&[u8]) -> i64) {
        for one in self.current.load().iter() {
            one.keys.set(count(one.prefix.as_bytes()));
        }
    }
}
