//! The metrics of continuous backups.

use oxetcd_metrics::Registrar;
use prometheus::{Gauge, IntCounter, IntGauge};

/// Handles of `oxetcd_archive_*`.
#[derive(Clone, Debug)]
pub struct ArchiveMetrics {
    /// 1 if the member has an archive.
    pub(crate) enabled: IntGauge,
    /// The age of the oldest change that is not archived.
    pub(crate) age: Gauge,
    /// The newest archived revision.
    pub(crate) revision: IntGauge,
    /// The highest revision of any history in the archive.
    pub(crate) highest_revision: IntGauge,
    /// Failed attempts to update the archive.
    pub(crate) failures: IntCounter,
    /// How often an object needed to restore the newest state was found missing.
    pub(crate) losses: IntCounter,
}

impl ArchiveMetrics {
    /// Registers them. A member without an archive exports them too.
    pub fn new(to: &Registrar<'_>) -> Self {
        ArchiveMetrics {
            enabled: to.gauge("oxetcd_archive_enabled", "1 if the member has an archive, else 0."),
            age: to.float_gauge(
                "oxetcd_archive_age_seconds",
                "Age of the oldest change that this member does not know to be restorable; 0 if there is none.",
            ),
            revision: to.gauge(
                "oxetcd_archive_revision",
                "Newest revision that this member has seen in the archive.",
            ),
            highest_revision: to.gauge(
                "oxetcd_archive_highest_revision",
                "Highest revision of any history in the archive; above the current revision, the cluster may have lost data.",
            ),
            failures: to.counter("oxetcd_archive_failures_total", "Failed attempts to update the archive."),
            losses: to.counter("oxetcd_archive_losses_total", "Times that this member found objects missing which the newest state needed."),
        }
    }
}
