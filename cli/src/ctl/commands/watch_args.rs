//! Parses the arguments of `watch`, and the lines of its interactive mode.

use super::get::DECODE;
use crate::{
    args::{Flag, Matches, UsageError, parse_flags},
    go::scan::SplitError,
    input,
};
use bytes::Bytes;
use oxetcd_api::etcdserverpb::WatchCreateRequest;

pub(super) static INTERACTIVE: Flag =
    Flag::switch("interactive", "read watch commands from standard input").short('i');
pub(super) static PREFIX: Flag = Flag::switch("prefix", "watch all keys with this prefix");
pub(super) static PREV_KV: Flag = Flag::switch("prev-kv", "also print the previous key-value pairs");
pub(super) static PROGRESS_NOTIFY: Flag =
    Flag::switch("progress-notify", "print periodic progress notifications");
pub(super) static REV: Flag = Flag::int("rev", "watch from this revision on");

pub(super) static FLAGS: &[&Flag] = &[&DECODE, &INTERACTIVE, &PREFIX, &PREV_KV, &PROGRESS_NOTIFY, &REV];

/// A watch, and the command to run for each event.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct WatchLine {
    /// The key and an optional range end.
    pub(super) keys: Vec<Vec<u8>>,
    /// The command and its arguments; empty for none.
    pub(super) exec: Vec<Vec<u8>>,
    pub(super) decode: bool,
    prefix: bool,
    prev_kv: bool,
    progress_notify: bool,
    revision: i64,
}

/// `ETCDCTL_WATCH_KEY` and `ETCDCTL_WATCH_RANGE_END`.
#[derive(Clone, Debug, Default)]
pub(super) struct KeysFromEnvironment {
    pub(super) key: Vec<u8>,
    pub(super) range_end: Vec<u8>,
}

/// A line of the interactive mode.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum InteractiveLine {
    /// Start a watch.
    Watch(WatchLine),
    /// Request a progress notification.
    Progress,
    /// An invalid line: print this message and continue.
    Invalid(String),
}

/// Invalid arguments of a watch, with etcdctl's messages.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum WatchArgsError {
    #[error("bad number of arguments")]
    MissingKey,
    #[error("bad number of arguments (found separator --, but no commands)")]
    MissingCommand,
    #[error("bad number of arguments (found conflicting environment key)")]
    ConflictingKey,
    #[error("`range_end` and `--prefix` are mutually exclusive")]
    PrefixWithRangeEnd,
    #[error(transparent)]
    Split(#[from] SplitError),
    #[error(transparent)]
    Flag(#[from] UsageError),
}

impl WatchLine {
    /// Parses flags and arguments. What follows `--` is the command.
    pub(super) fn new(matches: &Matches, environment: &KeysFromEnvironment) -> Result<Self, WatchArgsError> {
        let before = matches.args_before_dashes.unwrap_or(matches.args.len());
        let (keys, exec) = matches.args.split_at(before);
        if matches.args_before_dashes.is_some() && exec.is_empty() {
            return Err(WatchArgsError::MissingCommand);
        }
        if keys.len() > 2 {
            // As in etcd, not even the second argument counts then.
            input::warn(input::extra_arguments("watch", keys, 1));
        }
        let mut keys = keys.to_vec();
        if !environment.key.is_empty() {
            if !keys.is_empty() {
                return Err(WatchArgsError::ConflictingKey);
            }
            keys.push(environment.key.clone());
            if !environment.range_end.is_empty() {
                keys.push(environment.range_end.clone());
            }
        }
        Ok(WatchLine {
            keys,
            exec: exec.to_vec(),
            decode: matches.bool(&DECODE),
            prefix: matches.bool(&PREFIX),
            prev_kv: matches.bool(&PREV_KV),
            progress_notify: matches.bool(&PROGRESS_NOTIFY),
            revision: matches.int(&REV),
        })
    }

    /// Builds the watch request.
    pub(super) fn request(&self) -> Result<WatchCreateRequest, WatchArgsError> {
        let (key, end) = match &self.keys[..] {
            [] => return Err(WatchArgsError::MissingKey),
            [_, _] if self.prefix => return Err(WatchArgsError::PrefixWithRangeEnd),
            [key, end] => (key, Some(end)),
            [key, ..] => (key, None),
        };
        let (key, range_end) = super::get::key_range(key, end.map(Vec::as_slice), self.prefix, false);
        Ok(WatchCreateRequest {
            // An empty key means the lowest key.
            key: if key.is_empty() { Bytes::from_static(&[0]) } else { key },
            range_end,
            start_revision: self.revision,
            progress_notify: self.progress_notify,
            prev_kv: self.prev_kv,
            ..WatchCreateRequest::default()
        })
    }
}

/// Parses a line of the interactive mode, without its line ending. An error is fatal.
pub(super) fn parse_interactive(
    line: &[u8],
    environment: &KeysFromEnvironment,
) -> Result<InteractiveLine, WatchArgsError> {
    let shown = String::from_utf8_lossy(line);
    let (words, unclosed) = input::words(line)?;
    input::warn(unclosed);
    Ok(match words.first().map(Vec::as_slice) {
        None => InteractiveLine::Invalid(format!("Invalid command: {shown} (watch and progress supported)")),
        Some(b"progress") => {
            if words.len() > 1 {
                errln!("Warning: progress ignores its arguments; it applies to all watches");
            }
            InteractiveLine::Progress
        }
        Some(b"watch") if words.len() < 2 && environment.key.is_empty() => {
            InteractiveLine::Invalid(format!("Invalid command {shown} (command type or key is not provided)"))
        }
        Some(b"watch") => {
            let matches = parse_flags(FLAGS, &words[1..])?;
            let watch = WatchLine::new(&matches, environment)?;
            if watch.keys.is_empty() && watch.exec.is_empty() {
                return Err(WatchArgsError::MissingKey);
            }
            match watch.request() {
                Ok(_) => InteractiveLine::Watch(watch),
                Err(problem) => InteractiveLine::Invalid(format!("Invalid command {shown} ({problem})")),
            }
        }
        Some(_) => InteractiveLine::Invalid(format!("Invalid command {shown} (only support watch)")),
    })
}

#[cfg(test)]
#[path = "watch_tests.rs"]
mod tests;
