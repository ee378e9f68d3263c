//! The compact text format for terminals: time, level, message and the relevant fields.
//!
//! An event steers its own presentation with fields whose names begin with `terminal.`. No output shows them.
//!
//! | Field | Meaning |
//! |---|---|
//! | `terminal.routine = true` | Every startup logs this line, so a person sees it only after startup. |
//! | `terminal.hidden = true` | A person never needs this line. |
//! | `terminal.fields` | The names of the only fields to show. |
//! | `terminal.ready_at` | This line ends startup, and shows these URLs. |
//! | `terminal.NAME` | A further field `NAME` for a person. |
//!
//! A line without such fields is always shown, so a slow or failing start explains itself.

use crate::{Format, Level, Notice, notice::TERMINAL_PREFIX, time::local_stamp};
use oxetcd_gotext::hint;
use serde_json::Value;
use std::{
    env, io,
    sync::atomic::{AtomicBool, Ordering},
    time::SystemTime,
};

/// Whether a person reads stderr, or it is a terminal with a size. Harnesses that parse the log, etcd's own
/// among them, open a terminal without a size and without `TERM`.
pub(super) fn wants_text() -> bool {
    hint::is_enabled() || rustix::termios::tcgetwinsize(io::stderr()).is_ok_and(|size| size.ws_col > 0)
}

/// Formats lines for a terminal.
#[derive(Debug)]
pub(super) struct TextFormatter {
    colours: bool,
    hides_routine: bool,
    has_started: AtomicBool,
}

impl TextFormatter {
    pub(super) fn new(brief_start: bool) -> TextFormatter {
        let colours = env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
            && env::var_os("TERM").is_some_and(|term| term != "dumb");
        let hides_routine = brief_start && hint::is_enabled();
        TextFormatter { colours, hides_routine, has_started: AtomicBool::new(false) }
    }

    /// The line with its newline, or nothing if it is hidden.
    pub(super) fn line(&self, notice: &Notice) -> String {
        let mut is_hidden = false;
        let mut message = notice.message.trim_end().replace(char::is_control, " ");
        let mut selected = None;
        let mut fields = Vec::new();
        for (name, value) in &notice.fields {
            match name.strip_prefix(TERMINAL_PREFIX) {
                Some("routine") => is_hidden |= *value == true && !self.has_started.load(Ordering::Relaxed),
                Some("hidden") => is_hidden |= *value == true,
                Some("fields") => selected = value.as_array(),
                Some("ready_at") => {
                    self.has_started.store(true, Ordering::Relaxed);
                    message += &format!(" at {}", plain(value));
                }
                Some(name) if hint::is_enabled() => fields.push((name, value)),
                Some(_) => {}
                None => fields.push((name, value)),
            }
        }
        if is_hidden && self.hides_routine {
            return String::new();
        }
        fields.retain(|(name, value)| {
            *name != "local-member-id"
                && *value != ""
                && selected.is_none_or(|names| names.iter().any(|selected| selected == name))
        });
        fields.sort_by_key(|(name, _)| *name);
        let stamp = local_stamp(SystemTime::now());
        let mut line =
            format!("{} {} {message}", stamp.get(11..19).unwrap_or_default(), self.level(notice.level));
        for (name, value) in fields {
            line += &format!("  {}{}", self.coloured(2, &format!("{name}=")), plain(value));
        }
        line + "\n"
    }

    fn level(&self, level: Level) -> String {
        let colour = match level {
            Level::Debug => 2,
            Level::Info => 32,
            Level::Warn => 33,
            _ => 31,
        };
        self.coloured(colour, &format!("{:5}", level.name().to_uppercase()))
    }

    fn coloured(&self, code: u8, text: &str) -> String {
        if self.colours { format!("\x1b[{code}m{text}\x1b[0m") } else { text.to_owned() }
    }
}

/// A value without quotes. Clients choose some values, so control characters must not reach the terminal.
fn plain(value: &Value) -> String {
    match value {
        Value::Array(items) => items.iter().map(plain).collect::<Vec<_>>().join(" "),
        Value::String(text) => text.replace(char::is_control, " "),
        other => other.to_string(),
    }
}

impl Notice {
    /// Formats it for standard error, in a process that exits before logging is set up: as text for a person,
    /// and otherwise as JSON.
    pub fn for_stderr(&self) -> String {
        if wants_text() { TextFormatter::new(true).line(self) } else { self.to_line(Format::Json) }
    }
}
