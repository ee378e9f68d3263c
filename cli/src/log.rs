//! Logging to stderr, one line per event, in the format of etcd's tools.
//!
//! The client warns of every failed call, also of one that is retried or that the command expects. Those
//! warnings are held back, and shown only if the command fails and is one of etcd's. A person at a terminal
//! gets them only with `--debug`, and gets the other events as plain text.

use crate::stdio::write_stderr;
use oxetcd_gotext::hint;
use std::{
    collections::VecDeque,
    fmt,
    io::{self, Write},
    path::Path,
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
};
use tracing::{Event, Level, Metadata, Subscriber, field::Field, field::Visit};
use tracing_subscriber::{
    fmt::{FmtContext, FormatEvent, FormatFields, MakeWriter, format::Writer},
    registry::LookupSpan,
};

/// The module whose warnings are held back.
const CALLS: &str = "oxetcd_client::call";
/// The module that logs each step of a download. A person has the progress bar instead.
const DOWNLOAD: &str = "oxetcd_cli::ctl::commands::snapshot";
/// Only this many of the newest are kept.
const HELD_LINES_MAX: usize = 100;

static HELD: Mutex<VecDeque<Vec<u8>>> = Mutex::new(VecDeque::new());
static HIDES_CALLS: AtomicBool = AtomicBool::new(false);

/// Starts logging JSON, as etcdctl does. Levels from info on are shown.
pub fn to_stderr() {
    start(Encoding::Json);
}

/// Starts logging text, as etcdutl does: time, level, caller, message and fields, separated by tabs.
pub fn text_to_stderr() {
    start(Encoding::Console);
}

fn start(encoding: Encoding) {
    tracing_subscriber::fmt()
        .event_format(if hint::is_enabled() { Encoding::Plain } else { encoding })
        .with_max_level(Level::INFO)
        .with_writer(Destination)
        .init();
}

/// Drops the warnings of failed calls, for a person or for a command that etcd lacks: the error says all.
pub(crate) fn hide_failed_calls() {
    HIDES_CALLS.store(true, Ordering::Relaxed);
}

/// The newest warning of a failed call, or nothing.
pub(crate) fn last_failed_call() -> String {
    let held = HELD.lock().unwrap_or_else(PoisonError::into_inner);
    held.back().map(|line| String::from_utf8_lossy(line).into_owned()).unwrap_or_default()
}

/// Prints the warnings of failed calls.
pub(crate) fn show_failed_calls() {
    if HIDES_CALLS.load(Ordering::Relaxed) {
        return;
    }
    for line in HELD.lock().unwrap_or_else(PoisonError::into_inner).drain(..) {
        write_stderr(&line);
    }
}

/// Chooses between stderr and [`HELD`].
struct Destination;

impl MakeWriter<'_> for Destination {
    type Writer = Box<dyn Write>;

    fn make_writer(&self) -> Self::Writer {
        Box::new(Stderr)
    }

    fn make_writer_for(&self, metadata: &Metadata<'_>) -> Self::Writer {
        match metadata.target() {
            CALLS => Box::new(Hold),
            DOWNLOAD if hint::is_enabled() && *metadata.level() == Level::INFO => Box::new(io::sink()),
            _ => self.make_writer(),
        }
    }
}

/// Prints log lines; each write is one line.
struct Stderr;

impl Write for Stderr {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        write_stderr(line);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Buffers log lines; each write is one line.
struct Hold;

impl Write for Hold {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let mut held = HELD.lock().unwrap_or_else(PoisonError::into_inner);
        if held.len() == HELD_LINES_MAX {
            held.pop_front();
        }
        held.push_back(line.to_vec());
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The encodings of zap, Go's logger, and plain text for a person.
enum Encoding {
    Json,
    Console,
    Plain,
}

impl<S, N> FormatEvent<S, N> for Encoding
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        _context: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let metadata = event.metadata();
        let level = metadata.level().as_str().to_ascii_lowercase();
        let time = jiff::Timestamp::now();
        let file = metadata.file().and_then(|file| Path::new(file).file_name()).unwrap_or_default();
        let caller = format!("{}:{}", file.to_string_lossy(), metadata.line().unwrap_or(0));
        let mut fields = Fields::default();
        event.record(&mut fields);
        if let Encoding::Plain = self {
            let label = match *metadata.level() {
                Level::ERROR => "Error: ",
                Level::WARN => "Warning: ",
                _ => "",
            };
            write!(writer, "{label}{}", fields.message)?;
            for (name, json) in &fields.others {
                write!(writer, "  {name}={json}")?;
            }
            return writeln!(writer);
        }
        if let Encoding::Console = self {
            write!(writer, "{time:.0}\t{level}\t{caller}\t{}", fields.message)?;
            let others: Vec<_> =
                fields.others.iter().map(|(name, json)| format!("\"{name}\": {json}")).collect();
            if !others.is_empty() {
                write!(writer, "\t{{{}}}", others.join(", "))?;
            }
            return writeln!(writer);
        }
        write!(writer, "{{\"level\":\"{level}\",\"ts\":\"{time:.6}\"")?;
        if metadata.target().starts_with("oxetcd_client") {
            writer.write_str(",\"logger\":\"etcd-client\"")?;
        }
        write!(writer, ",\"caller\":\"{caller}\",\"msg\":{}", escape(&fields.message))?;
        for (name, json) in &fields.others {
            write!(writer, ",\"{name}\":{json}")?;
        }
        writeln!(writer, "}}")
    }
}

#[derive(Default)]
struct Fields {
    message: String,
    /// Names, and values as JSON.
    others: Vec<(String, String)>,
}

impl Fields {
    fn add(&mut self, field: &Field, json: &str) {
        self.others.push((field.name().replace('_', "-"), json.to_owned()));
    }
}

impl Visit for Fields {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        let text = format!("{value:?}");
        if field.name() == "message" {
            self.message = text;
        } else {
            self.add(field, &escape(&text));
        }
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.add(field, &escape(value));
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.add(field, &value.to_string());
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.add(field, &value.to_string());
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.add(field, &value.to_string());
    }
}

fn escape(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}
