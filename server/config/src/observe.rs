//! Metrics and traces.

use crate::{error::ConfigError, settings::Settings, table::all};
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
    /// Address of the OTLP collector: `HOST:PORT` or `unix:PATH`.
    pub address: String,
    /// The `service.name` of spans.
    pub service: String,
    /// The `service.instance.id` of spans; omitted if empty.
    pub instance: String,
    /// Sampled requests per million.
    pub samples_per_million: u32,
}

const MILLION: i64 = 1_000_000;

/// The address that a gRPC target names.
fn collector(target: &str) -> Result<String, ConfigError> {
    let address = match target.split_once("://") {
        None => Some(target.to_owned()),
        Some(("unix", path)) => Some(format!("unix:{path}")),
        Some(("dns" | "passthrough", rest)) => rest.strip_prefix('/').map(str::to_owned),
        Some(_) => None,
    };
    address.ok_or(ConfigError::TracingTarget)
}

impl ObserveConfig {
    /// Fails if tracing is enabled with a sampling rate outside 0 to 1,000,000.
    pub(super) fn of(settings: &Settings) -> Result<Self, ConfigError> {
        let rate = settings.get(&all::DISTRIBUTED_TRACING_SAMPLING_RATE);
        let enabled = settings.get(&all::ENABLE_DISTRIBUTED_TRACING);
        if enabled && rate < 0 {
            return Err(ConfigError::SamplingRateNegative(rate));
        }
        if enabled && rate > MILLION {
            return Err(ConfigError::SamplingRateTooHigh(rate));
        }
        let address =
            enabled.then(|| collector(&settings.get(&all::DISTRIBUTED_TRACING_ADDRESS))).transpose()?;
        let tracing = address.map(|address| TracingConfig {
            address,
            service: settings.get(&all::DISTRIBUTED_TRACING_SERVICE_NAME),
            instance: settings.get(&all::DISTRIBUTED_TRACING_INSTANCE_ID),
            samples_per_million: u32::try_from(rate).unwrap_or(0),
        });
        let extensive = settings.get(&all::METRICS) == "extensive";
        Ok(ObserveConfig {
            metrics: if extensive { MetricsLevel::Extensive } else { MetricsLevel::Basic },
            metrics_prefixes: settings.get(&all::METRICS_PREFIXES),
            audit_log: settings.path(&all::AUDIT_LOG),
            tracing,
        })
    }
}
