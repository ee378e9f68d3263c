//! The configuration file: applies the keys of a YAML tree to the settings, as Go's JSON decoder does for
//! etcd.
//!
//! Every error names file, line and key. Unknown keys have no effect, as in etcd, because files outlive
//! versions; but they are logged ([`UNKNOWN_KEY`]), and a configuration check treats them as errors, since a
//! misspelt setting is otherwise noticed too late.

use crate::{
    error::ConfigError,
    file_error::{FileError, Problem, hint, location},
    file_keys::{Meaning, key_meaning, unknown_key},
    file_value::{convert, is_zero, kind_name, mismatch, url_structs},
    flag::{Flag, Kind},
    legacy::{self, Source},
    port::Port,
    settings::Settings,
    table::{Role, Table},
    yaml::{self, Budget, Entry, Located, Yaml, YamlNode},
};
use oxetcd_logging::{Level, Notice};
use std::{collections::HashSet, path::Path};

/// Message of the notice about an unknown key; its field `problem` has the location.
pub const UNKNOWN_KEY: &str = "a key in the configuration file is unknown and has no effect";

/// Maximum number of warnings about one file.
const MAX_WARNINGS: usize = 200;

/// Loads all settings from the file at `path`. Missing keys get their defaults.
pub(super) fn load(table: Table, path: &Path, notices: &mut Vec<Notice>) -> Result<Settings, ConfigError> {
    let text = oxetcd_gotext::input::Limit::Settings
        .read_file(path)
        .map_err(|source| ConfigError::ReadFile { path: path.to_owned(), source })?;
    parse(table, &text, &path.display().to_string(), notices)
}

/// Parses all settings from a file's content; `name` is for messages.
pub(super) fn parse(
    table: Table,
    text: &[u8],
    name: &str,
    notices: &mut Vec<Notice>,
) -> Result<Settings, ConfigError> {
    let text =
        oxetcd_gotext::text::decode(text).map_err(|error| FileError::new(name, "", None, error.into()))?;
    let mut reader = Reader {
        name,
        text: &text,
        budget: Budget::for_text(&text),
        settings: Settings::defaults(table),
        seen: HashSet::new(),
        aliases: Vec::new(),
        warnings: Vec::new(),
        not_built: None,
    };
    let read = reader.read().map_err(|Located { line, error }| FileError::new(name, &text, line, error));
    reader.warnings.sort_by_key(|(line, _)| *line);
    notices.extend(reader.warnings.into_iter().map(|(_, notice)| notice));
    read?;
    reader.not_built.map_or(Ok(()), Err)?;
    for port in Port::ALL {
        if let Some(line) = yaml::line_of_cert_auth(&text, port) {
            let place = format!("client-cert-auth at {}", location(name, Some(line)));
            reader.settings.cert_auth_mentions.push((port, place));
        }
    }
    legacy::migrate(&mut reader.settings, Source::File, notices)?;
    Ok(reader.settings)
}

struct Reader<'a> {
    name: &'a str,
    text: &'a str,
    budget: Budget,
    settings: Settings,
    /// Settings whose key was read, in any spelling.
    seen: HashSet<&'static str>,
    /// Alias keys, which are applied last because their target may still follow.
    aliases: Vec<Alias>,
    /// Warnings with their line numbers.
    warnings: Vec<(u64, Notice)>,
    /// The error about the first key that needs an extra which this build lacks.
    not_built: Option<ConfigError>,
}

struct Alias {
    key: String,
    entry: Entry,
    other: &'static str,
    /// Whether `other` may also be set, and then takes precedence.
    yields: bool,
}

type Outcome = Result<(), Located<Problem>>;

fn at(line: u64, error: impl Into<Problem>) -> Located<Problem> {
    Located { line: Some(line), error: error.into() }
}

impl Reader<'_> {
    fn read(&mut self) -> Outcome {
        let document = yaml::parse(self.text, &mut self.budget);
        let document = document.map_err(|Located { line, error }| Located { line, error: error.into() })?;
        let Some(document) = document else { return Ok(()) };
        self.section("", &document.root)?;
        if document.has_successor {
            let notice =
                Notice::new(Level::Warn, "only the first YAML document of the configuration file is read");
            self.warn(u64::MAX, notice.with("file", self.name));
        }
        std::mem::take(&mut self.aliases).into_iter().try_for_each(|alias| self.alias(alias))
    }

    fn warn(&mut self, line: u64, notice: Notice) {
        if self.warnings.len() < MAX_WARNINGS {
            self.warnings.push((line, notice));
        } else if self.warnings.len() == MAX_WARNINGS {
            let notice =
                Notice::new(Level::Warn, "further warnings about the configuration file are omitted");
            self.warnings.push((u64::MAX, notice));
        }
    }

    /// Applies a mapping; `path` is empty for the whole file.
    fn section(&mut self, path: &str, node: &YamlNode) -> Outcome {
        let entries = match &node.yaml {
            Yaml::Null => return Ok(()),
            Yaml::Map(entries) => entries,
            // The whole file is this value, and may be a key or a password that was named by mistake.
            other if path.is_empty() => return Err(at(node.line, Problem::Root { kind: kind_name(other) })),
            _ => {
                let source = mismatch(node, "a mapping of keys to values");
                return Err(at(node.line, Problem::Value { key: path.to_owned(), source }));
            }
        };
        // etcd ignores `section.key: value`. It works here, but first, so that it cannot override what etcd
        // reads.
        let (dotted, plain): (Vec<_>, Vec<_>) = entries.iter().partition(|entry| entry.key.contains('.'));
        for entry in dotted.into_iter().chain(plain) {
            self.budget.charge(&entry.key).map_err(|error| at(entry.line, error))?;
            let key = if path.is_empty() { entry.key.to_string() } else { format!("{path}.{}", entry.key) };
            self.entry(key, entry)?;
        }
        Ok(())
    }

    fn entry(&mut self, key: String, entry: &Entry) -> Outcome {
        if let Some(feature) = self.settings.table.missing_feature(&key) {
            if !is_zero(&entry.node) {
                let setting = format!("{}: {key}", location(self.name, Some(entry.line)));
                self.not_built.get_or_insert(ConfigError::NotBuilt { setting, feature });
            }
            return Ok(());
        }
        let Some(meaning) = key_meaning(self.settings.table, &key) else {
            self.unknown(&key, entry);
            return Ok(());
        };
        let mut warn =
            |message: &str| self.warn(entry.line, Notice::new(Level::Warn, message).with("key", &key));
        if entry.key.contains('.') {
            warn("etcd ignores a key with a dot in the configuration file; nest it under its section");
        }
        if entry.is_repeated {
            warn("duplicate key in the configuration file; the last value is used");
        }
        let mut defer =
            |key, other, yields| self.aliases.push(Alias { key, entry: entry.clone(), other, yields });
        match meaning {
            Meaning::Section => self.section(&key, &entry.node)?,
            Meaning::Flag(flag) => self.set(flag, key, entry)?,
            Meaning::Field(Role::Alias(other)) => defer(key, other, false),
            Meaning::Field(Role::Fallback(other)) => defer(key, other, true),
            Meaning::Field(_) if is_zero(&entry.node) => {}
            Meaning::Field(Role::Inert(why)) => self.warn(entry.line, legacy::inert(&key, why)),
            Meaning::Field(Role::Unsupported(why)) => {
                return Err(at(entry.line, Problem::Unsupported { key, why }));
            }
        }
        Ok(())
    }

    fn unknown(&mut self, key: &str, entry: &Entry) {
        if self.warnings.len() > MAX_WARNINGS {
            return;
        }
        // A key that only holds a YAML anchor is intentionally unknown, so `check-config` accepts it.
        let message = match entry.has_anchor {
            true => "a key in the configuration file is unknown; only its anchors are used",
            false => UNKNOWN_KEY,
        };
        let place = location(self.name, Some(entry.line));
        let problem =
            format!("{place}: {}{}", unknown_key(self.settings.table, key), hint(self.text, entry.line));
        self.warn(entry.line, Notice::new(Level::Warn, message).with("problem", problem));
    }

    fn set(&mut self, flag: &'static Flag, key: String, entry: &Entry) -> Outcome {
        if !self.seen.insert(flag.name) {
            let message = "key appears in the configuration file in several spellings; this one is used";
            self.warn(entry.line, Notice::new(Level::Warn, message).with("key", &key));
        }
        let value = convert(flag, &entry.node, &mut self.budget);
        match value.map_err(|source| at(entry.line, Problem::Value { key, source }))? {
            Some(value) => self.settings.put(flag, value),
            // In JSON, null empties a list and leaves any other value as it is.
            None if matches!(entry.node.yaml, Yaml::Null) && !flag.list_in_file => {}
            None => self.settings.reset(flag),
        }
        Ok(())
    }

    fn alias(&mut self, Alias { key, entry, other, yields }: Alias) -> Outcome {
        let (flag, _) = self
            .settings
            .table
            .keyed()
            .find(|(_, known)| *known == other)
            .expect("an alias names a known key");
        let is_given = self.settings.given(flag).is_some();
        let value = match flag.kind {
            _ if is_given && yields => Ok(None),
            // etcd would then have no such URL at all, not the default.
            Kind::Urls if is_zero(&entry.node) && !flag.default.is_empty() => {
                let why = "without a value it removes the default URL";
                return Err(at(entry.line, Problem::Unsupported { key, why }));
            }
            Kind::Urls if !is_zero(&entry.node) => url_structs(&entry.node, &mut self.budget).map(Some),
            Kind::Urls => Ok(None),
            _ => convert(flag, &entry.node, &mut self.budget),
        };
        match value {
            Err(source) => return Err(at(entry.line, Problem::Value { key, source })),
            Ok(Some(_)) if is_given => return Err(at(entry.line, Problem::Conflict { key, other })),
            Ok(Some(value)) => self.settings.put(flag, value),
            Ok(None) => {}
        }
        self.warn(entry.line, legacy::deprecated(&key, other));
        Ok(())
    }
}
