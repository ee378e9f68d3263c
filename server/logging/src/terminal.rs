//! The compact text format for terminals: time, level, message and the relevant fields.
//!
//! It is converted from the JSON lines, so that other outputs still get JSON.

use serde_json::{Map, Value};
use std::{env, io};

/// Fields that are printed separately, or are not useful on a terminal.
const HIDDEN: [&str; 5] = ["ts", "level", "msg", "caller", "local-member-id"];
/// The settings that the startup line shows.
const SETTINGS: [&str; 4] = ["etcd-version", "name", "data-dir", "backend"];

/// Whether stderr is a terminal with a size. Harnesses that parse the log, etcd's own among them, open a
/// terminal without a size.
pub(super) fn has_window() -> bool {
    rustix::termios::tcgetwinsize(io::stderr()).is_ok_and(|size| size.ws_col > 0)
}

/// Text that may hold log lines, in the form that suits stderr.
pub fn for_stderr(text: String) -> String {
    if has_window() { TextFormatter::new().text(&text) } else { text }
}

/// Converts JSON lines to text, and collects the client URLs for the "ready" line.
pub(super) struct TextFormatter {
    colours: bool,
    client_urls: Vec<String>,
}

impl TextFormatter {
    pub(super) fn new() -> TextFormatter {
        let colours = env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
            && env::var_os("TERM").is_some_and(|term| term != "dumb");
        TextFormatter { colours, client_urls: Vec::new() }
    }

    /// Lines that are not JSON pass through unchanged.
    pub(super) fn text(&mut self, lines: &str) -> String {
        let line =
            |line| serde_json::from_str(line).map_or_else(|_| line.to_owned(), |fields| self.line(&fields));
        lines.split_inclusive('\n').map(line).collect()
    }

    fn line(&mut self, fields: &Map<String, Value>) -> String {
        let field = |name| fields.get(name).and_then(Value::as_str).unwrap_or_default();
        let (time, message) = (field("ts").get(11..19).unwrap_or_default(), field("msg").trim_end());
        let mut line =
            format!("{time} {} {}", self.level(field("level")), message.replace(char::is_control, " "));
        if let Some(how) = message.strip_prefix("serving client traffic ") {
            let address = field("address");
            let scheme = if address.parse::<std::net::SocketAddr>().is_ok() { "http" } else { "unix" };
            self.client_urls
                .push(format!("{scheme}{}://{address}", if how == "securely" { "s" } else { "" }));
        } else if message == "ready to serve client requests" {
            line += &format!(" at {}", std::mem::take(&mut self.client_urls).join(", "));
        }
        let is_relevant = |name: &str| match message {
            "starting an etcd server" => SETTINGS.contains(&name),
            _ => !HIDDEN.contains(&name),
        };
        for (name, value) in fields.iter().filter(|(name, value)| is_relevant(name) && *value != "") {
            line += &format!("  {}{}", self.coloured(2, &format!("{name}=")), plain(value));
        }
        line + "\n"
    }

    fn level(&self, level: &str) -> String {
        let colour = match level {
            "debug" => 2,
            "info" => 32,
            "warn" => 33,
            _ => 31,
        };
        self.coloured(colour, &format!("{:5}", level.to_uppercase()))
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
