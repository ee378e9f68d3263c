//! The values of all flags, and which of them were given.

use crate::{
    flag::Flag,
    gates::FeatureGates,
    port::Port,
    table,
    url::Url,
    value::{Value, ValueError},
};
use oxetcd_gotext::duration::GoDuration;
use std::{
    collections::{BTreeSet, HashMap},
    path::PathBuf,
    time::Duration,
};

/// The value of every flag of the server or of a subcommand.
#[derive(Clone, Debug)]
pub(super) struct Settings {
    values: HashMap<&'static str, Value>,
    given: BTreeSet<&'static str>,
    /// Where `client-cert-auth` is set, perhaps without being read.
    pub(super) cert_auth_mentions: Vec<(Port, String)>,
}

const IN_TABLE: &str = "only flags of the table are looked up";
const OF_KIND: &str = "the flag has this type in the table";

impl Settings {
    /// Every setting of the server at its default. Flags of older releases have a value only once they are
    /// given.
    pub(super) fn defaults() -> Self {
        Settings::defaults_of(table::flags().chain(table::FILE_ONLY))
    }

    /// The default settings of `flags`.
    pub(super) fn defaults_of(flags: impl Iterator<Item = &'static Flag>) -> Self {
        let default = |flag: &'static Flag| (flag.name, Settings::default_of(flag));
        Settings {
            values: flags.map(default).collect(),
            given: BTreeSet::new(),
            cert_auth_mentions: Vec::new(),
        }
    }

    /// Parses `text` and sets the flag to it. After an error the flag keeps its value.
    pub(super) fn set(&mut self, flag: &'static Flag, text: &str) -> Result<(), ValueError> {
        let value = match Value::parse(flag.kind, text, self.values.get(flag.name))? {
            // As in etcd, this allows the empty name only: an unset shell variable must not admit everybody.
            _ if text.is_empty() && flag.name.contains("-cert-allowed-") => Value::List(vec![String::new()]),
            value => value,
        };
        self.put(flag, value);
        Ok(())
    }

    /// Sets a flag to a parsed value.
    pub(super) fn put(&mut self, flag: &'static Flag, value: Value) {
        self.values.insert(flag.name, value);
        self.given.insert(flag.name);
    }

    /// Resets a flag to its default.
    pub(super) fn reset(&mut self, flag: &'static Flag) {
        if table::LEGACY.iter().any(|legacy| legacy.flag.name == flag.name) {
            self.values.remove(flag.name);
        } else {
            self.values.insert(flag.name, Settings::default_of(flag));
        }
        self.given.remove(flag.name);
    }

    fn default_of(flag: &'static Flag) -> Value {
        Value::parse(flag.kind, flag.default, None).expect("defaults are values of their kind")
    }

    /// Whether a flag was set explicitly, even to its default.
    pub(super) fn is_given(&self, name: &str) -> bool {
        self.given.contains(name)
    }

    /// The value of a flag that was given.
    pub(super) fn given(&self, name: &str) -> Option<&Value> {
        self.values.get(name).filter(|_| self.is_given(name))
    }

    /// Flags that were given a value other than their default.
    pub(super) fn changed(&self) -> impl Iterator<Item = &'static Flag> + '_ {
        table::flags().filter(|flag| {
            let default = Value::parse(flag.kind, flag.default, None).ok();
            self.is_given(flag.name) && default.as_ref() != self.values.get(flag.name)
        })
    }

    pub(super) fn value(&self, name: &str) -> &Value {
        self.values.get(name).expect(IN_TABLE)
    }

    pub(super) fn bool(&self, name: &str) -> bool {
        let Value::Bool(value) = self.value(name) else { unreachable!("{OF_KIND}") };
        *value
    }

    pub(super) fn int(&self, name: &str) -> i64 {
        let Value::Int(value) = self.value(name) else { unreachable!("{OF_KIND}") };
        *value
    }

    pub(super) fn uint(&self, name: &str) -> u64 {
        let Value::Uint(value) = self.value(name) else { unreachable!("{OF_KIND}") };
        *value
    }

    pub(super) fn duration(&self, name: &str) -> GoDuration {
        let Value::Duration(value) = self.value(name) else { unreachable!("{OF_KIND}") };
        *value
    }

    /// A duration flag for which zero means `default`.
    pub(super) fn duration_or(&self, name: &str, default: Duration) -> Duration {
        match self.duration(name).wait() {
            Duration::ZERO => default,
            wait => wait,
        }
    }

    pub(super) fn text(&self, name: &str) -> &str {
        let Value::Text(value) = self.value(name) else { unreachable!("{OF_KIND}") };
        value
    }

    /// A path flag; `None` if empty.
    pub(super) fn path(&self, name: &str) -> Option<PathBuf> {
        Some(self.text(name)).filter(|text| !text.is_empty()).map(PathBuf::from)
    }

    pub(super) fn list(&self, name: &str) -> &[String] {
        let Value::List(values) = self.value(name) else { unreachable!("{OF_KIND}") };
        values
    }

    pub(super) fn urls(&self, name: &str) -> &[Url] {
        let Value::Urls(urls) = self.value(name) else { unreachable!("{OF_KIND}") };
        urls
    }

    pub(super) fn gates(&self, name: &str) -> &FeatureGates {
        let Value::Gates(gates) = self.value(name) else { unreachable!("{OF_KIND}") };
        gates
    }
}
