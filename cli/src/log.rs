//! Logging to stderr, one line per event, in the format of etcd's tools.
//!
//! The client warns of every failed call, also of one that is retried or that the command expects. Those
//! warnings are held back, and shown only if the command fails and is one of etcd's. A person at a terminal
//! gets them only with `--debug`, and gets the other events as plain text.

use crate::stdio::write_stderr;
use oxetcd_gotext::hint;
use oxetcd_logging::{Format, Level, Notice};
use std::{
    collections::VecDeque,
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
};
use tracing::{Event, Subscriber, level_filters::LevelFilter};
use tracing_subscriber::{Layer, layer::Context, prelude::*};

/// The module whose warnings are held back.
const CALLS: &str = "oxetcd_client::call";
/// The module that logs each step of a download. A person has the progress bar instead.
const DOWNLOAD: &str = "oxetcd_cli::ctl::commands::snapshot";
/// Only this many of the newest are kept.
const HELD_LINES_MAX: usize = 100;

static HELD: Mutex<VecDeque<Vec<u8>>> = Mutex::new(VecDeque::new());
static HIDES_CALLS: AtomicBool = AtomicBool::new(false);

/// Starts logging: etcdctl as JSON, and etcdutl in columns. Levels from info on are shown.
pub fn to_stderr(format: Format) {
    tracing_subscriber::registry().with(Log(format).with_filter(LevelFilter::INFO)).init();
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

/// Prints each event, or holds it back.
struct Log(Format);

impl<S: Subscriber> Layer<S> for Log {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let metadata = event.metadata();
        let mut notice = Notice::of(event);
        let line = if hint::is_enabled() {
            plain(&notice).into_bytes()
        } else {
            if metadata.target().starts_with("oxetcd_client") {
                notice = notice.with("logger", "etcd-client");
            }
            notice.line_from(metadata.file(), metadata.line(), self.0)
        };
        match metadata.target() {
            CALLS => {
                let mut held = HELD.lock().unwrap_or_else(PoisonError::into_inner);
                if held.len() == HELD_LINES_MAX {
                    held.pop_front();
                }
                held.push_back(line);
            }
            DOWNLOAD if hint::is_enabled() && notice.level == Level::Info => {}
            _ => write_stderr(&line),
        }
    }
}

/// A line for a person.
fn plain(notice: &Notice) -> String {
    let label = match notice.level {
        Level::Error => "Error: ",
        Level::Warn => "Warning: ",
        _ => "",
    };
    let fields: String = notice.logged_fields().map(|(name, value)| format!("  {name}={value}")).collect();
    format!("{label}{}{fields}\n", notice.message)
}
