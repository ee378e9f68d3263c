//! The values of all flags, and which of them were given.

use crate::{
    flag::Flag,
    port::Port,
    setting::{FromValue, Setting},
    table::Table,
    value::{Value, ValueError},
};
use oxetcd_gotext::duration::GoDuration;
use std::{collections::HashMap, path::PathBuf, time::Duration};

/// The value of every flag of the server or of a subcommand. It may hold secrets, so it has no `Debug`.
#[derive(Clone, Default)]
pub struct Settings {
    /// The flags that the server accepts.
    pub(super) table: Table,
    given: HashMap<&'static str, Value>,
    /// Where `client-cert-auth` is set, perhaps without being read.
    pub(super) cert_auth_mentions: Vec<(Port, String)>,
}

impl Settings {
    /// Every setting of `table` at its default.
    pub(super) fn defaults(table: Table) -> Self {
        Settings { table, ..Settings::default() }
    }

    /// Parses `text` and sets the flag to it. After an error the flag keeps its value.
    pub(super) fn set(&mut self, flag: &Flag, text: &str) -> Result<(), ValueError> {
        let value = match Value::parse(flag.kind, text, self.value(flag).as_ref())? {
            // As in etcd, this allows the empty name only: an unset shell variable must not admit everybody.
            _ if text.is_empty() && flag.name.contains("-cert-allowed-") => Value::List(vec![String::new()]),
            value => value,
        };
        self.put(flag, value);
        Ok(())
    }

    /// Sets a flag to a parsed value of its kind.
    pub(super) fn put(&mut self, flag: &Flag, value: Value) {
        self.given.insert(flag.name, value);
    }

    /// Resets a flag to its default.
    pub(super) fn reset(&mut self, flag: &Flag) {
        self.given.remove(flag.name);
    }

    /// The value of a flag that was set explicitly, even to its default.
    pub(super) fn given(&self, flag: &Flag) -> Option<&Value> {
        self.given.get(flag.name)
    }

    /// The given value, or else the default. A flag of an older release may have neither.
    pub(super) fn value(&self, flag: &Flag) -> Option<Value> {
        self.given(flag).cloned().or_else(|| default_of(flag))
    }

    /// The value of a setting.
    pub fn get<T: FromValue>(&self, setting: &Setting<T>) -> T {
        self.value(&setting.flag)
            .and_then(T::from_value)
            .expect("a flag's default and values are of its kind")
    }

    /// Whether a setting was set explicitly, even to its default.
    pub fn is_given<T>(&self, setting: &Setting<T>) -> bool {
        self.given(&setting.flag).is_some()
    }

    /// Whether a flag was given a value other than its default.
    pub fn is_changed(&self, flag: &Flag) -> bool {
        self.given(flag).is_some_and(|value| Some(value) != default_of(flag).as_ref())
    }

    /// The flags that were given a value other than their default, in the order of `--help`.
    pub fn changed(&self) -> impl Iterator<Item = &'static Flag> + '_ {
        self.table.flags().filter(|flag| self.is_changed(flag))
    }

    /// A duration for which zero means `default`.
    pub(super) fn duration_or(&self, setting: &Setting<GoDuration>, default: Duration) -> Duration {
        match self.get(setting).wait() {
            Duration::ZERO => default,
            wait => wait,
        }
    }

    /// A path; `None` if it is empty.
    pub fn path(&self, setting: &Setting<String>) -> Option<PathBuf> {
        Some(self.get(setting)).filter(|text| !text.is_empty()).map(PathBuf::from)
    }
}

fn default_of(flag: &Flag) -> Option<Value> {
    Value::parse(flag.kind, flag.default, None).ok()
}
