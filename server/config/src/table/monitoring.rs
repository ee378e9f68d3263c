//! Flags of metrics, logs and traces.

use crate::flag::{Effect::*, Flag, Kind::*, flag};

pub(super) const MONITORING: &[Flag] = &[
    flag("enable-pprof", Bool, "false", "Serve Go runtime profiles over HTTP.")
        .with_effect(Never("there is no Go runtime to profile")),
    flag("metrics", Text, "basic", "Detail of metrics: basic, or extensive to add gRPC latency histograms."),
    flag(
        "metrics-prefixes",
        Set,
        "",
        "Comma-separated key prefixes that each get their own metrics. Not a flag of etcd.",
    )
    .listed(),
    flag("listen-metrics-urls", Urls, "", "Additional URLs that serve only /metrics and health checks."),
];

pub(super) const LOGGING: &[Flag] = &[
    flag("logger", Text, "zap", "Logger to use; only zap is supported."),
    flag(
        "log-outputs",
        Set,
        "default",
        "Log destinations: stderr, stdout, systemd/journal or file paths; default means stderr.",
    )
    .listed(),
    flag(
        "audit-log",
        Text,
        "",
        "Path of the audit log, which gets one JSON line per request with its user, method and keys. Not a flag of etcd.",
    ),
    flag("log-level", Text, "info", "Minimum log level: debug, info, warn, error, panic or fatal."),
    flag(
        "log-format",
        Text,
        "json",
        "Log format: json or console. If not set, a terminal gets a compact text format.",
    ),
    flag("enable-log-rotation", Bool, "false", "Rotate the log file when it reaches its size limit."),
    flag(
        "log-rotation-config-json",
        Text,
        "{\"maxsize\": 100, \"maxage\": 0, \"maxbackups\": 0, \"localtime\": false, \"compress\": false}",
        "Log rotation settings: maxsize in MB, maxage in days, maxbackups, localtime, compress.",
    ),
    flag(
        "warning-unary-request-duration",
        Duration,
        "300ms",
        "Log a warning if a unary request takes longer.",
    ),
];

pub(super) const TRACING: &[Flag] = &[
    flag("enable-distributed-tracing", Bool, "false", "Export request traces to an OpenTelemetry collector."),
    flag("distributed-tracing-address", Text, "localhost:4317", "Address of the OTLP/gRPC collector."),
    flag("distributed-tracing-service-name", Text, "etcd", "Service name in traces."),
    flag("distributed-tracing-instance-id", Text, "", "Service instance ID in traces."),
    flag("distributed-tracing-sampling-rate", Int, "0", "Number of requests sampled per million."),
];
