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
        let rate = settings.int("distributed-tracing-sampling-rate");
        let enabled = settings.bool("enable-distributed-tracing");
        if enabled && rate < 0 {
            return Err(ConfigError::SamplingRateNegative(rate));
        }
        if enabled && rate > MILLION {
            return Err(ConfigError::SamplingRateTooHigh(rate));
        }
        let address = enabled.then(|| collector(settings.text("distributed-tracing-address"))).transpose()?;
        let tracing = address.map(|address| TracingConfig {
            address,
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
