//! Continuous backups.

use crate::registrar::Registrar;
use prometheus::{Gauge, IntCounter, IntGauge};

/// Handles of `oxetcd_archive_*`.
#[derive(Debug)]
#[non_exhaustive]
pub struct ArchiveMetrics {
    /// 1 if the member has an archive.
    pub enabled: IntGauge,
    /// The age of the oldest change that is not archived.
    pub age: Gauge,
    /// The newest archived revision.
    pub revision: IntGauge,
    /// The highest revision of any history in the archive.
    pub highest_revision: IntGauge,
    /// Failed attempts to update the archive.
    pub failures: IntCounter,
    /// How often an object needed to restore the newest state was found missing.
    pub losses: IntCounter,
}

impl ArchiveMetrics {
    pub(super) fn new(to: &Registrar<'_>) -> Self {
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
