//! Flags of metrics, logs and traces.

use crate::{flag::Effect::*, flags};

flags! {
    pub MONITORING_FLAGS:
    /// Serve Go runtime profiles over HTTP.
    ENABLE_PPROF: Bool = "enable-pprof", "false", with_effect(Never("there is no Go runtime to profile"));
    /// Detail of metrics: basic, or extensive to add gRPC latency histograms.
    METRICS: Text = "metrics", "basic";
    /// Comma-separated key prefixes that each get their own metrics. Not a flag of etcd.
    METRICS_PREFIXES: Set = "metrics-prefixes", "", listed(), reloads();
    /// Additional URLs that serve only /metrics and health checks.
    LISTEN_METRICS_URLS: Urls = "listen-metrics-urls", "";
}

flags! {
    pub LOGGING_FLAGS:
    /// Logger to use; only zap is supported.
    LOGGER: Text = "logger", "zap";
    /// Log destinations: stderr, stdout, systemd/journal or file paths; default means stderr.
    LOG_OUTPUTS: Set = "log-outputs", "default", listed();
    /// Path of the audit log, which gets one JSON line per request with its user, method and keys. Not a flag
    /// of etcd.
    AUDIT_LOG: Text = "audit-log", "", reloads();
    /// Minimum log level: debug, info, warn, error, panic or fatal.
    LOG_LEVEL: Text = "log-level", "info", reloads();
    /// Log format: json or console. If not set, a terminal gets a compact text format.
    LOG_FORMAT: Text = "log-format", "json";
    /// Rotate the log file when it reaches its size limit.
    ENABLE_LOG_ROTATION: Bool = "enable-log-rotation", "false";
    /// Log rotation settings: maxsize in MB, maxage in days, maxbackups, localtime, compress.
    LOG_ROTATION_CONFIG_JSON: Text = "log-rotation-config-json",
        "{\"maxsize\": 100, \"maxage\": 0, \"maxbackups\": 0, \"localtime\": false, \"compress\": false}";
    /// Log a warning if a unary request takes longer.
    WARNING_UNARY_REQUEST_DURATION: Duration = "warning-unary-request-duration", "300ms";
}

flags! {
    pub TRACING_FLAGS:
    /// Export request traces to an OpenTelemetry collector.
    ENABLE_DISTRIBUTED_TRACING: Bool = "enable-distributed-tracing", "false";
    /// Address of the OTLP/gRPC collector.
    DISTRIBUTED_TRACING_ADDRESS: Text = "distributed-tracing-address", "localhost:4317";
    /// Service name in traces.
    DISTRIBUTED_TRACING_SERVICE_NAME: Text = "distributed-tracing-service-name", "etcd";
    /// Service instance ID in traces.
    DISTRIBUTED_TRACING_INSTANCE_ID: Text = "distributed-tracing-instance-id", "";
    /// Number of requests sampled per million.
    DISTRIBUTED_TRACING_SAMPLING_RATE: Int = "distributed-tracing-sampling-rate", "0";
}
