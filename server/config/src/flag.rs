//! Flag definitions. Parsing, the environment variable, the file key, the help text and any warning all
//! derive from one [`Flag`].

use oxetcd_gotext::hint;

/// One flag of the server.
#[derive(Clone, Copy, Debug)]
pub struct Flag {
    /// Name, without leading hyphens.
    pub name: &'static str,
    /// Type of its value.
    pub kind: Kind,
    /// Default value, in command-line syntax.
    pub default: &'static str,
    /// One sentence for `--help`.
    pub help: &'static str,
    /// Its key in a configuration file.
    pub key: Key,
    /// Whether the file has it as a YAML list instead of a comma-separated string.
    pub list_in_file: bool,
    /// Whether it has an effect.
    pub effect: Effect,
    /// Whether a running member applies a new value when it reloads its configuration file.
    pub reloads: bool,
}

/// The type of a flag's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// True or false; needs no value on the command line.
    Bool,
    /// A signed integer.
    Int,
    /// An unsigned integer.
    Uint,
    /// An unsigned 32-bit integer.
    Uint32,
    /// A duration.
    Duration,
    /// A string.
    Text,
    /// Comma-separated strings, in the given order.
    List,
    /// Comma-separated strings, sorted and deduplicated.
    Set,
    /// Comma-separated URLs, sorted and deduplicated.
    Urls,
    /// CORS origins: URLs, or `*`.
    Origins,
    /// One of these strings.
    Choice(&'static [&'static str]),
    /// A comma-separated subset of these strings.
    Choices(&'static [&'static str]),
    /// Feature gates: `Name=true,Other=false`.
    Gates,
    /// Accepted and ignored, for old scripts.
    Ignored,
}

impl Kind {
    /// The form of a value, for an error message.
    pub(super) fn form(self) -> String {
        let form = match self {
            Kind::Bool => hint::BOOLEAN,
            Kind::Int => hint::INTEGER,
            Kind::Uint => hint::UNSIGNED,
            Kind::Uint32 => "a whole number from 0 to 4294967295",
            Kind::Duration => hint::DURATION,
            Kind::Urls => "URLs of the form http://HOST:PORT, separated by commas",
            Kind::Text | Kind::Ignored => "a value",
            Kind::Choice(_) => return format!("one of {}", self.noun()),
            _ => return self.noun(),
        };
        form.to_owned()
    }

    /// The type's name in the reference.
    pub(super) fn noun(self) -> String {
        let noun = match self {
            Kind::Bool => "true, false",
            Kind::Int => "integer",
            Kind::Uint | Kind::Uint32 => "integer ≥ 0",
            Kind::Duration => "duration (`1h30m`)",
            Kind::Text | Kind::Ignored => "string",
            Kind::List | Kind::Set => "comma-separated strings",
            Kind::Urls => "comma-separated URLs",
            Kind::Origins => "`*` or URLs",
            Kind::Gates => "`Name=true,...`",
            Kind::Choice(choices) | Kind::Choices(choices) => return choices.join(", "),
        };
        noun.to_owned()
    }
}

/// A flag's key in a configuration file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Key {
    /// The flag's name.
    Same,
    /// This key; dots separate nested sections.
    At(&'static str),
    /// The flag cannot be set in a file.
    None,
}

/// Whether a flag has an effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// It takes effect as documented.
    Works,
    /// It does not apply to this server, for the given reason. Setting it logs a warning.
    Never(&'static str),
    /// It will be removed. Setting it logs the given message.
    Deprecated(&'static str),
}

/// The first sentence of an [`Effect::Deprecated`] message, for `--help` and the reference. The logged
/// message is etcd's, and its other sentences describe what etcd does with the flag, which may differ from
/// what we do.
pub(super) fn deprecation_summary(message: &str) -> &str {
    message.split_once(". ").map_or(message, |(first, _)| first)
}

/// A working flag whose file key is its name.
pub const fn flag(name: &'static str, kind: Kind, default: &'static str, help: &'static str) -> Flag {
    let list_in_file = matches!(kind, Kind::List);
    Flag { name, kind, default, help, key: Key::Same, list_in_file, effect: Effect::Works, reloads: false }
}

impl Flag {
    /// Sets the file key.
    #[must_use]
    pub const fn at(self, key: &'static str) -> Self {
        Flag { key: Key::At(key), ..self }
    }

    /// Excludes it from the file.
    #[must_use]
    pub const fn no_key(self) -> Self {
        Flag { key: Key::None, ..self }
    }

    /// Makes it a YAML list in the file.
    #[must_use]
    pub const fn listed(self) -> Self {
        Flag { list_in_file: true, ..self }
    }

    /// Sets the effect.
    #[must_use]
    pub const fn with_effect(self, effect: Effect) -> Self {
        Flag { effect, ..self }
    }

    /// Lets a reload change it. The code that uses the flag must then follow the reloaded configuration.
    #[must_use]
    pub const fn reloads(self) -> Self {
        Flag { reloads: true, ..self }
    }

    /// Its key in the file.
    pub fn file_key(&self) -> Option<&'static str> {
        match self.key {
            Key::Same => Some(self.name),
            Key::At(key) => Some(key),
            Key::None => None,
        }
    }

    /// Its environment variable.
    pub fn env(&self) -> String {
        format!("ETCD_{}", self.name.to_ascii_uppercase().replace('-', "_"))
    }

    /// Whether it can be given without a value.
    pub(super) fn is_boolean(&self) -> bool {
        matches!(self.kind, Kind::Bool | Kind::Ignored)
    }
}
