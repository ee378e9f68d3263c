//! A `tracing` subscriber that writes etcd's log formats, with rotation and sampling. By default that is one
//! JSON object per line on stderr, as the zap library writes it.
//!
//! `install` installs a layer that formats each `tracing` event as a line and puts it into one queue per
//! output. A dedicated thread drains each queue, so that a blocked output (a full disk, an unread pipe) never
//! blocks a request. Lines that do not fit a queue are dropped and counted, and once the output works again,
//! a line there reports how many were lost.
//!
//! Field names are logged verbatim, so quote those with hyphens: `"local-member-id" = id`. Wrap lists and
//! objects in `json`.

mod error;
mod file;
mod json;
mod layer;
mod level;
mod line;
mod line_writer;
mod notice;
mod options;
mod output;
mod rotate;
mod sampler;
mod sink;
mod terminal;
#[cfg(test)]
mod tests;
mod time;

pub use error::LogError;
pub use file::LogFile;
pub use json::{Json, json};
pub use layer::{EXIT, FATAL, log_notices};
pub use level::Level;
pub use notice::Notice;
pub use options::{Format, LogOptions, LogStyle, Output, Rotation};
pub use time::time_stamp;

use layer::{Core, ZapLayer};
use std::{
    fmt,
    sync::{Arc, OnceLock, Weak},
};
use terminal::TextFormatter;
use tracing_subscriber::layer::SubscriberExt;

/// A handle on the installed logger. Dropping it flushes the queues, so keep it until the end of `main`.
pub struct Logging {
    core: Arc<Core>,
}

/// The global logger, for callers without a handle.
static CURRENT: OnceLock<Weak<Core>> = OnceLock::new();

/// The number of lines that the global logger has dropped.
pub fn dropped_lines() -> u64 {
    CURRENT.get().and_then(Weak::upgrade).map_or(0, |core| core.dropped_lines())
}

/// Sets the global log level; `false` if no logger is installed.
pub fn set_level(level: Level) -> bool {
    let Some(core) = CURRENT.get().and_then(Weak::upgrade) else { return false };
    core.set_level(level);
    tracing::callsite::rebuild_interest_cache();
    true
}

/// Opens the outputs and installs the global `tracing` subscriber.
///
/// # Errors
/// When an output cannot be opened, or the process already has a global subscriber.
pub fn install(options: &LogOptions, style: LogStyle) -> Result<Logging, LogError> {
    let logging = Logging::open(options, style)?;
    let subscriber = tracing_subscriber::registry().with(ZapLayer(logging.core.clone()));
    tracing::subscriber::set_global_default(subscriber).map_err(|_| LogError::AlreadyInstalled)?;
    // `set_global_default` succeeds only once, so `CURRENT` is still unset.
    CURRENT.get_or_init(|| Arc::downgrade(&logging.core));
    Ok(logging)
}

impl Logging {
    fn open(options: &LogOptions, style: LogStyle) -> Result<Logging, LogError> {
        let open = |output| output::open(output, options.rotation.as_ref(), style);
        let targets = options.outputs.iter().map(open).collect::<Result<Vec<_>, _>>()?;
        let text =
            (style.text_on_terminal && options.outputs.contains(&Output::Stderr) && terminal::wants_text())
                .then(|| Arc::new(TextFormatter::new(style.brief_start)));
        Logging::over(options, targets, text)
    }

    /// `text` formats the lines of standard error, if that is a terminal.
    fn over(
        options: &LogOptions,
        targets: Vec<Box<dyn sink::Target>>,
        text: Option<Arc<TextFormatter>>,
    ) -> Result<Logging, LogError> {
        let has_stderr = options.outputs.contains(&Output::Stderr);
        let spawn = |(at, target)| {
            let text = text.clone().filter(|_| options.outputs.get(at) == Some(&Output::Stderr));
            sink::Sink::start(target, options.format, text, has_stderr)
        };
        let sinks = targets.into_iter().enumerate().map(spawn).collect::<Result<Vec<_>, _>>();
        let sinks = sinks.map_err(LogError::Thread)?;
        Ok(Logging { core: Arc::new(Core::new(options.level, options.format, sinks)) })
    }

    /// Waits until all queued lines are written, with a timeout of one second per output.
    pub fn flush(&self) {
        self.core.flush();
    }

    /// Lines that were dropped because an output did not keep up.
    pub fn dropped_lines(&self) -> u64 {
        self.core.dropped_lines()
    }

    /// Sets the log level.
    pub fn set_level(&self, level: Level) {
        self.core.set_level(level);
        tracing::callsite::rebuild_interest_cache();
    }

    /// The current log level.
    pub fn level(&self) -> Level {
        self.core.level()
    }
}

impl Drop for Logging {
    fn drop(&mut self) {
        self.flush();
    }
}

impl fmt::Debug for Logging {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Logging").field("level", &self.level()).finish_non_exhaustive()
    }
}
