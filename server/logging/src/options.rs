//! Logging options.

use crate::Level;
use std::path::PathBuf;

/// Logging options.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogOptions {
    /// Minimum level that is logged.
    pub level: Level,
    /// Line format.
    pub format: Format,
    /// Log destinations.
    pub outputs: Vec<Output>,
    /// File rotation; `None` disables it.
    pub rotation: Option<Rotation>,
}

/// Presentation options of the outputs. All are off by default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogStyle {
    /// Whether a terminal gets compact text instead of JSON.
    pub text_on_terminal: bool,
    /// Whether that text omits the routine lines of startup, if a person reads it.
    pub brief_start: bool,
    /// Rotated files are compressed with gzip.
    pub compress_rotated: bool,
    /// Rotated files are named by local time instead of UTC.
    pub local_file_names: bool,
}

impl LogStyle {
    /// The style of a program that has no logging flags.
    pub fn interactive() -> LogStyle {
        LogStyle { text_on_terminal: true, ..LogStyle::default() }
    }
}

/// The format of log lines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Format {
    /// One JSON object.
    #[default]
    Json,
    /// Tab-separated columns, followed by the fields as JSON.
    Console,
}

/// A log destination.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Output {
    /// Standard error.
    Stderr,
    /// Standard output.
    Stdout,
    /// The systemd journal.
    Journal,
    /// A file, appended to.
    File(PathBuf),
}

/// Log rotation limits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rotation {
    /// Maximum size of a file, in bytes.
    pub max_bytes: u64,
    /// Days to keep rotated files; 0 keeps them forever.
    pub max_age_days: u64,
    /// Number of rotated files to keep; 0 keeps all.
    pub max_backups: usize,
}

impl Default for LogOptions {
    fn default() -> Self {
        LogOptions {
            level: Level::default(),
            format: Format::default(),
            outputs: vec![Output::Stderr],
            rotation: None,
        }
    }
}
