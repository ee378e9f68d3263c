//! Writes the commands that resume or undo a run, for pasting into a shell.

use super::scope::Scope;
use crate::{
    args::{Flag, Matches, Value},
    ctl::global::{self, AUTH_JWT_TOKEN, PASSWORD, USER, WRITE_OUT},
};
use oxetcd_gotext::words::shell_word;
use std::fmt;

/// The variables that select a cluster. They may have been set for this one command.
const VARIABLES: [&str; 4] =
    ["ETCDCTL_CONTEXT", "ETCDCTL_ENDPOINTS", "ETCDCTL_DISCOVERY_SRV", "ETCDCTL_DISCOVERY_SRV_NAME"];

/// What a pasted command needs to reach the same cluster.
pub(crate) struct CommandLine {
    /// Those of [`VARIABLES`] that are set, each before a space.
    variables: String,
    /// The global flags that the user typed, each after a space.
    flags: String,
}

impl CommandLine {
    /// Leaves out passwords and tokens. Call it before the session adds the environment to `matches`.
    pub(crate) fn new(matches: &Matches) -> Self {
        let omitted = [&AUTH_JWT_TOKEN, &PASSWORD, &USER, &WRITE_OUT].map(|flag| flag.name);
        let mut flags =
            words(matches, global::ALL.iter().copied().filter(|flag| !omitted.contains(&flag.name)));
        if let Some(user) = matches.text(&USER).split(':').next().filter(|user| !user.is_empty()) {
            flags += &format!(" --user {}", shell_word(user.as_bytes()));
        }
        let assignment = |name: &str| {
            let value = std::env::var_os(name).filter(|value| !value.is_empty())?;
            Some(format!("{name}={} ", shell_word(value.as_encoded_bytes())))
        };
        CommandLine { variables: VARIABLES.into_iter().filter_map(assignment).collect(), flags }
    }

    pub(crate) fn rollback(&self, scope: &Scope, revision: i64) -> Suggestion {
        let flags = format!(" --to-rev {revision}");
        match scope {
            Scope::Prefix(prefix) if prefix.is_empty() => self.suggest("rollback --all", None, &flags),
            _ => self.suggest("rollback", Some(scope.name()), &flags),
        }
    }

    /// An import of `path`, with those of `flags` that are set in `matches`.
    pub(crate) fn import<'a>(
        &self,
        path: &[u8],
        matches: &Matches,
        flags: impl Iterator<Item = &'a Flag>,
    ) -> Suggestion {
        self.suggest("import", Some(path), &words(matches, flags))
    }

    /// Any `command`. Each of `flags` begins with a space.
    pub(crate) fn suggest(&self, command: &str, argument: Option<&[u8]>, flags: &str) -> Suggestion {
        let mut words = format!("{}etcdctl {command}", self.variables);
        let mut end = String::new();
        match argument {
            Some(argument @ [b'-', _, ..]) => end = format!(" -- {}", shell_word(argument)),
            Some(argument) => words += &format!(" {}", shell_word(argument)),
            None => {}
        }
        Suggestion { words: words + flags + &self.flags, end }
    }
}

/// A command to paste, to which flags can be added.
#[derive(Clone)]
pub(crate) struct Suggestion {
    words: String,
    /// An argument that looks like a flag, and so must come last.
    end: String,
}

impl Suggestion {
    /// Adds `flags` if `is_needed`.
    #[must_use]
    pub(super) fn with(mut self, flags: &str, is_needed: bool) -> Self {
        if is_needed {
            self.words += &format!(" {flags}");
        }
        self
    }
}

impl fmt::Display for Suggestion {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}{}", self.words, self.end)
    }
}

/// Those of `flags` that are set, each after a space.
fn words<'a>(matches: &Matches, flags: impl Iterator<Item = &'a Flag>) -> String {
    let spell = |flag: &Flag| match matches.value(flag) {
        Value::Bool(true) => format!(" --{}", flag.name),
        Value::Bool(false) => format!(" --{}=false", flag.name),
        Value::Text(text) => format!(" --{} {}", flag.name, shell_word(&text)),
        Value::List(items) => format!(" --{} {}", flag.name, shell_word(items.join(&b','))),
        number => format!(" --{} {number}", flag.name),
    };
    flags.filter(|flag| matches.is_set(flag)).map(spell).collect()
}
