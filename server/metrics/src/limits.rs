//! The limits of users and prefixes.
//!
//! The only label is the kind of limit. Names would make the series unbounded, and the metrics can be read
//! without authentication.

use crate::registrar::Registrar;
use prometheus::{GaugeVec, IntCounterVec, IntGauge, Opts};

/// Handles of `oxetcd_limit*`.
#[derive(Debug)]
pub struct LimitMetrics {
    /// Keys that are ignored as limits.
    pub malformed: IntGauge,
    delayed: IntCounterVec,
    refused: IntCounterVec,
    highest_use: GaugeVec,
}

impl LimitMetrics {
    pub(super) fn new(to: &Registrar<'_>) -> Self {
        let labels = &["kind"];
        let highest_use = Opts::new(
            "oxetcd_limit_highest_use_ratio",
            "Use divided by limit, for the fullest limit of the kind.",
        );
        LimitMetrics {
            malformed: to.gauge("oxetcd_limits_malformed", "Keys that are ignored as limits."),
            delayed: to.counters(
                "oxetcd_limit_delayed_total",
                "Requests that a user's rate has delayed.",
                labels,
            ),
            refused: to.counters("oxetcd_limit_refused_total", "Requests that a limit has refused.", labels),
            highest_use: to.add(GaugeVec::new(highest_use, labels)),
        }
    }

    /// Counts a delayed request.
    pub fn delay(&self, kind: &'static str) {
        self.delayed.with_label_values(&[kind]).inc();
    }

    /// Counts a refused request.
    pub fn refuse(&self, kind: &'static str) {
        self.refused.with_label_values(&[kind]).inc();
    }

    /// Sets the use of the fullest limit of `kind`, and exports that kind's counters even if they are zero.
    pub fn set_highest_use(&self, kind: &'static str, ratio: f64) {
        self.highest_use.with_label_values(&[kind]).set(ratio);
        self.delayed.with_label_values(&[kind]);
        self.refused.with_label_values(&[kind]);
    }
}
