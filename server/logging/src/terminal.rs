//! The compact text format for terminals: time, level, message and the relevant fields.
//!
//! It is converted from the JSON lines, so that other outputs still get JSON.

use oxetcd_gotext::hint;
use serde_json::{Map, Value};
use std::{env, io, net::SocketAddr};

/// Fields that are printed separately, or are not useful on a terminal.
const HIDDEN: [&str; 5] = ["ts", "level", "msg", "caller", "local-member-id"];
/// The settings that the startup line shows.
const SETTINGS: [&str; 4] = ["etcd-version", "name", "data-dir", "backend"];

/// Whether a person reads stderr, or it is a terminal with a size. Harnesses that parse the log, etcd's own
/// among them, open a terminal without a size and without `TERM`.
pub(super) fn wants_text() -> bool {
    hint::is_enabled() || rustix::termios::tcgetwinsize(io::stderr()).is_ok_and(|size| size.ws_col > 0)
}

/// Text that may hold log lines, in the form that suits stderr.
pub fn for_stderr(text: String) -> String {
    if wants_text() { TextFormatter::new(true).text(&text) } else { text }
}

/// Converts JSON lines to text, and collects what the "ready" line says.
pub(super) struct TextFormatter {
    colours: bool,
    hides_routine: bool,
    has_started: bool,
    client_urls: Vec<String>,
    /// Where the console and the data are, as further fields of the "ready" line.
    places: Map<String, Value>,
}

impl TextFormatter {
    pub(super) fn new(brief_start: bool) -> TextFormatter {
        let colours = env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
            && env::var_os("TERM").is_some_and(|term| term != "dumb");
        let hides_routine = brief_start && hint::is_enabled();
        TextFormatter {
            colours,
            hides_routine,
            has_started: false,
            client_urls: Vec::new(),
            places: Map::new(),
        }
    }

    /// Lines that are not JSON pass through unchanged.
    pub(super) fn text(&mut self, lines: &str) -> String {
        let line =
            |line| serde_json::from_str(line).map_or_else(|_| line.to_owned(), |fields| self.line(&fields));
        lines.split_inclusive('\n').map(line).collect()
    }

    fn line(&mut self, fields: &Map<String, Value>) -> String {
        let field = |name| fields.get(name).and_then(Value::as_str).unwrap_or_default();
        let time = field("ts").get(11..19).unwrap_or_default();
        let message = field("msg").trim_end();
        let mut line =
            format!("{time} {} {}", self.level(field("level")), message.replace(char::is_control, " "));
        self.collect(message, fields);
        if self.hides_routine && is_routine(message, field("address"), self.has_started) {
            return String::new();
        }
        let mut places = Map::new();
        if message == "ready to serve client requests" {
            self.has_started = true;
            line += &format!(" at {}", std::mem::take(&mut self.client_urls).join(", "));
            places = std::mem::take(&mut self.places);
        }
        let is_relevant = |name: &str| match message {
            "starting an etcd server" => SETTINGS.contains(&name),
            _ => !HIDDEN.contains(&name),
        };
        for (name, value) in
            fields.iter().chain(&places).filter(|(name, value)| is_relevant(name) && *value != "")
        {
            line += &format!("  {}{}", self.coloured(2, &format!("{name}=")), plain(value));
        }
        line + "\n"
    }

    /// Remembers the addresses and the data directory that a line announces.
    fn collect(&mut self, message: &str, fields: &Map<String, Value>) {
        let field = |name| fields.get(name).and_then(Value::as_str).unwrap_or_default();
        if let Some(how) = message.strip_prefix("serving client traffic ") {
            let address = field("address");
            let scheme = if address.parse::<std::net::SocketAddr>().is_ok() { "http" } else { "unix" };
            self.client_urls
                .push(format!("{scheme}{}://{address}", if how == "securely" { "s" } else { "" }));
        }
        let (name, place) = match (message, field("datastore-endpoint")) {
            _ if !hint::is_enabled() => return,
            ("serving the console", _) => ("console", field("url").to_owned()),
            ("starting an etcd server", "") => {
                let dir = field("data-dir");
                ("data-dir", std::path::absolute(dir).unwrap_or_else(|_| dir.into()).display().to_string())
            }
            ("starting an etcd server", endpoint) => ("datastore-endpoint", endpoint.to_owned()),
            _ => return,
        };
        self.places.entry(name).or_insert(place.into());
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

/// The beginnings of the messages of every startup, which a person at a terminal does not need.
/// Any line that is not listed is shown, so a slow or failing start explains itself.
const ROUTINE: [&str; 17] = [
    "Running:",
    "Running http and grpc server on single port",
    "it isn't recommended to use default name",
    "'data-dir' was empty",
    "switched to configuration",
    "starting a new election",
    "became follower",
    "became pre-candidate",
    "became candidate",
    "became leader",
    "members changed",
    "leader changed",
    "raft.node:",
    "serving peers",
    "published local member",
    "serving the console",
    "grpc service status changed",
];

/// Whether a line with this message and `address` field is routine. After startup, elections and
/// membership changes are not routine.
fn is_routine(message: &str, address: &str, has_started: bool) -> bool {
    if message.starts_with("serving client traffic ") {
        return address.parse::<SocketAddr>().is_ok_and(|address| address.ip().is_loopback());
    }
    // A new cluster sets its version just before or just after it begins to serve.
    message == "setting the cluster version"
        || !has_started && ROUTINE.iter().any(|start| message.starts_with(start))
}
