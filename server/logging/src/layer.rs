//! The `tracing` layer: formats each event and queues it for every output.

use crate::{
    Format, Level, Notice,
    json::{Fields, Json, json},
    sampler::Sampler,
    sink::Sink,
};
use std::{
    error::Error,
    fmt::{self, Write},
    sync::{
        Arc,
        atomic::{AtomicU8, Ordering},
    },
};
use tracing::{
    Event, Metadata, Subscriber,
    field::{Field, Visit},
    level_filters::LevelFilter,
    subscriber::Interest,
};
use tracing_subscriber::layer::{Context, Layer};

/// Target of fatal errors, after which the process exits: `tracing::error!(target: FATAL, ...)`.
pub const FATAL: &str = "fatal";
/// Target of errors after which the process exits, but which etcd does not log as `fatal`. They have level
/// `error`, and are logged at every log level.
pub const EXIT: &str = "exit";

/// State shared by the layer and the `Logging` handle.
pub(super) struct Core {
    level: AtomicU8,
    format: Format,
    sampler: Sampler,
    sinks: Vec<Sink>,
}

impl Core {
    pub(super) fn new(level: Level, format: Format, sinks: Vec<Sink>) -> Self {
        Core { level: AtomicU8::new(level as u8), format, sampler: Sampler::new(), sinks }
    }

    pub(super) fn level(&self) -> Level {
        Level::from_u8(self.level.load(Ordering::Relaxed))
    }

    pub(super) fn set_level(&self, level: Level) {
        self.level.store(level as u8, Ordering::Relaxed);
    }

    pub(super) fn flush(&self) {
        for sink in &self.sinks {
            sink.flush();
        }
    }

    pub(super) fn dropped_lines(&self) -> u64 {
        self.sinks.iter().map(Sink::dropped_lines).sum()
    }

    fn is_enabled(&self, metadata: &Metadata<'_>) -> bool {
        let enabled =
            metadata.target() == EXIT || level_of(metadata).is_some_and(|level| level >= self.level());
        // Dependencies log every frame at debug level, which is noise for operators.
        enabled && (*metadata.level() <= tracing::Level::INFO || ours(metadata.target()))
    }

    fn write(&self, event: &Event<'_>) {
        let metadata = event.metadata();
        let Some(level) = level_of(metadata) else { return };
        if level < Level::Error && !self.sampler.admits(&metadata.callsite()) {
            return;
        }
        let notice = Notice::of(event);
        let line: Arc<[u8]> = notice.line_from(metadata.file(), metadata.line(), self.format).into();
        for sink in &self.sinks {
            sink.send(
                sink.text
                    .as_ref()
                    .map_or_else(|| line.clone(), |text| text.line(&notice).into_bytes().into()),
            );
        }
    }
}

fn level_of(metadata: &Metadata<'_>) -> Option<Level> {
    if metadata.target() == FATAL {
        return Some(Level::Fatal);
    }
    match *metadata.level() {
        tracing::Level::ERROR => Some(Level::Error),
        tracing::Level::WARN => Some(Level::Warn),
        tracing::Level::INFO => Some(Level::Info),
        tracing::Level::DEBUG => Some(Level::Debug),
        _ => None,
    }
}

fn ours(target: &str) -> bool {
    target.starts_with("oxetcd") || target.starts_with("etcd") || target == FATAL
}

/// The layer that writes the log.
pub(super) struct ZapLayer(pub(super) Arc<Core>);

impl<S: Subscriber> Layer<S> for ZapLayer {
    fn register_callsite(&self, metadata: &'static Metadata<'static>) -> Interest {
        if !metadata.is_span() && self.0.is_enabled(metadata) {
            Interest::always()
        } else {
            Interest::never()
        }
    }

    fn enabled(&self, metadata: &Metadata<'_>, _: Context<'_, S>) -> bool {
        // Not `is_event()`: the metadata of `tracing::enabled!` is neither an event nor a span.
        !metadata.is_span() && self.0.is_enabled(metadata)
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(match self.0.level() {
            Level::Debug => LevelFilter::DEBUG,
            Level::Info => LevelFilter::INFO,
            Level::Warn => LevelFilter::WARN,
            _ => LevelFilter::ERROR,
        })
    }

    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        self.0.write(event);
    }
}

impl Notice {
    /// The level, message and fields of an event.
    pub fn of(event: &Event<'_>) -> Notice {
        let mut parts = Parts { notice: Notice::new(level_of(event.metadata()).unwrap_or(Level::Debug), "") };
        event.record(&mut parts);
        parts.notice
    }
}

/// Collects an event's fields and message.
struct Parts {
    notice: Notice,
}

impl Parts {
    fn field(&mut self, name: &'static str, value: &(impl serde::Serialize + ?Sized)) {
        self.notice.fields.push((name, json(value).0));
    }
}

impl Visit for Parts {
    fn record_f64(&mut self, field: &Field, value: f64) {
        // JSON has no NaN and no infinity; zap writes them as text.
        if value.is_finite() {
            self.field(field.name(), &value);
        } else {
            self.field(field.name(), &value.to_string());
        }
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.field(field.name(), &value);
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.field(field.name(), &value);
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.field(field.name(), &value);
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        if field.name() == "message" {
            self.notice.message.push_str(value);
        } else {
            self.field(field.name(), value);
        }
    }

    fn record_error(&mut self, field: &Field, value: &(dyn Error + 'static)) {
        if let Some(Json(value)) = value.downcast_ref() {
            return self.field(field.name(), value);
        }
        if let Some(Fields(fields)) = value.downcast_ref() {
            for (name, value) in fields {
                self.field(name, value);
            }
            return;
        }
        self.field(field.name(), &value.to_string());
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        if field.name() == "message" {
            // Writing to a string does not fail.
            let _ = write!(self.notice.message, "{value:?}");
        } else {
            self.field(field.name(), &format!("{value:?}"));
        }
    }
}

/// Logs notices, oldest first.
pub fn log_notices(notices: &[Notice]) {
    for notice in notices {
        let fields = Fields(notice.fields.clone());
        let fields: &(dyn Error + 'static) = &fields;
        let message = notice.message.as_str();
        match notice.level {
            Level::Debug => tracing::debug!(fields = fields, "{message}"),
            Level::Info => tracing::info!(fields = fields, "{message}"),
            Level::Warn => tracing::warn!(fields = fields, "{message}"),
            Level::Error => tracing::error!(fields = fields, "{message}"),
            _ => tracing::error!(target: FATAL, fields = fields, "{message}"),
        }
    }
}
