//! Forwards the `raft` crate's log output to ours.

use std::fmt::{Arguments, Write};

use slog::{Drain, KV, Key, Level, Logger, Never, OwnedKVList, Record, Serializer};

/// Forwards to `tracing`, with the key-value pairs in the text.
struct Bridge;

#[derive(Default)]
struct Pairs(String);

impl Serializer for Pairs {
    fn emit_arguments(&mut self, key: Key, value: &Arguments<'_>) -> slog::Result {
        let mut value = value.to_string();
        // From a debug-printed struct, keep only the member ids.
        if value.contains('{') {
            value = value
                .split(|c: char| !c.is_ascii_digit())
                .filter(|word| member_id(word).is_some())
                .collect::<Vec<_>>()
                .join(",");
        }
        if value.is_empty() {
            return Ok(());
        }
        write!(self.0, " {key}={value}").map_err(Into::into)
    }
}

/// The crate prints member ids as plain numbers. They are 64-bit hashes, far above any term or index.
fn member_id(digits: &str) -> Option<u64> {
    digits.parse().ok().filter(|number| *number >= 1 << 44)
}

fn with_hex_ids(text: &str) -> String {
    let runs = text
        .as_bytes()
        .chunk_by(|a, b| a.is_ascii_digit() == b.is_ascii_digit())
        .map(String::from_utf8_lossy);
    runs.map(|run| member_id(&run).map_or(run, |id| format!("{id:x}").into())).collect()
}

fn enabled(level: Level) -> bool {
    match level {
        Level::Critical | Level::Error => tracing::enabled!(target: "raft", tracing::Level::ERROR),
        Level::Warning => tracing::enabled!(target: "raft", tracing::Level::WARN),
        Level::Info => tracing::enabled!(target: "raft", tracing::Level::INFO),
        Level::Debug => tracing::enabled!(target: "raft", tracing::Level::DEBUG),
        Level::Trace => tracing::enabled!(target: "raft", tracing::Level::TRACE),
    }
}

/// How the raft crate's messages about an ordinary election begin. It reports these events only as text.
const ROUTINE: [&str; 3] = ["switched to configuration", "starting a new election", "became "];

impl Drain for Bridge {
    type Ok = ();
    type Err = Never;

    fn log(&self, record: &Record<'_>, _: &OwnedKVList) -> Result<(), Never> {
        if !enabled(record.level()) {
            return Ok(());
        }
        let mut pairs = Pairs::default();
        // A value that cannot be printed is left out; the message is what matters.
        let _ = record.kv().serialize(record, &mut pairs);
        let text = with_hex_ids(&format!("{}{}", record.msg(), pairs.0));
        let is_internal = text.starts_with("newRaft") || text.starts_with("RawNode");
        let level = if is_internal { Level::Debug } else { record.level() };
        match level {
            Level::Critical | Level::Error => tracing::error!(target: "raft", "{text}"),
            Level::Warning => tracing::warn!(target: "raft", "{text}"),
            Level::Info if ROUTINE.iter().any(|start| text.starts_with(start)) => {
                tracing::info!(target: "raft", { terminal.routine = true }, "{text}")
            }
            Level::Info => tracing::info!(target: "raft", "{text}"),
            Level::Debug => tracing::debug!(target: "raft", "{text}"),
            Level::Trace => tracing::trace!(target: "raft", "{text}"),
        }
        Ok(())
    }
}

pub(super) fn logger() -> Logger {
    Logger::root(Bridge, slog::o!())
}
