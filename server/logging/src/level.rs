//! zap's log levels.

/// A line's severity. Lines below the configured level are omitted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum Level {
    /// Details for debugging.
    Debug,
    /// Normal operation.
    #[default]
    Info,
    /// A possible problem.
    Warn,
    /// An operation failed.
    Error,
    /// A bug that would panic in a development build of etcd.
    DPanic,
    /// A panic.
    Panic,
    /// An error after which the process exits.
    Fatal,
}

impl Level {
    /// Every level, lowest first.
    pub const ALL: [Level; 7] =
        [Level::Debug, Level::Info, Level::Warn, Level::Error, Level::DPanic, Level::Panic, Level::Fatal];

    /// The name in log lines.
    pub const fn name(self) -> &'static str {
        match self {
            Level::Debug => "debug",
            Level::Info => "info",
            Level::Warn => "warn",
            Level::Error => "error",
            Level::DPanic => "dpanic",
            Level::Panic => "panic",
            Level::Fatal => "fatal",
        }
    }

    /// Parses a name, ignoring case. As in zap, the empty string means `info`, and `warning` means `warn`.
    pub fn parse(text: &str) -> Option<Level> {
        if text.is_empty() {
            return Some(Level::Info);
        }
        if text.eq_ignore_ascii_case("warning") {
            return Some(Level::Warn);
        }
        Level::ALL.into_iter().find(|level| level.name().eq_ignore_ascii_case(text))
    }

    pub(super) fn from_u8(number: u8) -> Level {
        Level::ALL.get(usize::from(number)).copied().unwrap_or_default()
    }
}
