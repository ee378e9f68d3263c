//! Metrics and traces.

use crate::{error::ConfigError, settings::Settings};
use std::path::PathBuf;

/// The level of detail of metrics: `--metrics`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MetricsLevel {
    /// Everything but the histogram of gRPC handling times.
    #[default]
    Basic,
    /// Everything.
    Extensive,
}

/// Settings of metrics and traces.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ObserveConfig {
    /// The level of detail.
    pub metrics: MetricsLevel,
    /// Distinct key prefixes that get their own metrics.
    pub metrics_prefixes: Vec<String>,
    /// Path of the audit log; `None` disables it.
    pub audit_log: Option<PathBuf>,
    /// Distributed tracing; `None` disables it.
    pub tracing: Option<TracingConfig>,
}

/// Distributed tracing settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TracingConfig {
    /// Address of the OTLP collector.
    pub address: String,
    /// The `service.name` of spans.
    pub service: String,
    /// The `service.instance.id` of spans; omitted if empty.
    pub instance: String,
    /// Sampled requests per million.
    pub samples_per_million: u32,
}

const MILLION: i64 = 1_000_000;

impl ObserveConfig {
    /// Fails if tracing is enabled with a sampling rate outside 0 to 1,000,000.
    pub(super) fn of(settings: &Settings) -> Result<Self, ConfigError> {
        let rate = settings.int("distributed-tracing-sampling-rate");
        let enabled = settings.bool("enable-distributed-tracing");
        if enabled && rate < 0 {
            return Err(ConfigError::SamplingRateNegative(rate));
        }
        if enabled && rate > MILLION {
            return Err(ConfigError::SamplingRateTooHigh(rate));
        }
        let tracing = enabled.then(|| TracingConfig {
            address: settings.text("distributed-tracing-address").to_owned(),
            service: settings.text("distributed-tracing-service-name").to_owned(),
            instance: settings.text("distributed-tracing-instance-id").to_owned(),
            samples_per_million: u32::try_from(rate).unwrap_or(0),
        });
        let extensive = settings.text("metrics") == "extensive";
        Ok(ObserveConfig {
            metrics: if extensive { MetricsLevel::Extensive } else { MetricsLevel::Basic },
            metrics_prefixes: settings.list("metrics-prefixes").to_vec(),
            audit_log: settings.path("audit-log"),
            tracing,
        })
    }
}
