//! Exits before startup: help, version, or a configuration error.

use crate::{
    error::{ConfigError, SHADOWED},
    help, hints,
    table::Table,
};
use oxetcd_logging::{Level, Notice};
use std::{
    io::{self, Write},
    process::ExitCode,
};

impl ConfigError {
    /// What `etcd` prints for `--help`, `--version` and a malformed command line; `None` for errors that it
    /// logs.
    #[doc(hidden)]
    pub fn usage_exit(&self, table: Table) -> Option<Exit> {
        match self {
            ConfigError::Help => {
                Some(Exit { code: 0, stdout: help::flags(table), stderr: help::usage(), ..Exit::default() })
            }
            ConfigError::Version => Some(Exit { code: 0, stdout: help::version(None), ..Exit::default() }),
            ConfigError::Flag(_)
            | ConfigError::InvalidBool { .. }
            | ConfigError::InvalidValue { .. }
            | ConfigError::V2StageNotYet => {
                let advice = hints::line(self, table).unwrap_or_else(help::usage);
                Some(Exit { code: 2, stderr: format!("{self}\n{advice}"), ..Exit::default() })
            }
            _ => None,
        }
    }
}

/// etcd's log line for [`ConfigError::ShadowedVariable`]. etcd's has the level `fatal`, at which Bitnami's entry
/// point deletes the data directory.
pub(super) fn shadowed(variable: &str) -> Notice {
    Notice::new(Level::Error, SHADOWED).with("environment-variable", variable)
}

/// Output and exit code of a program that exits without starting a member.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Exit {
    /// The exit code.
    pub code: u8,
    /// Text for standard output.
    pub stdout: String,
    /// Log lines for standard error.
    pub log: Vec<Notice>,
    /// Text for standard error, which follows the log lines.
    pub stderr: String,
}

impl Exit {
    /// Prints the output and returns the exit code.
    pub fn report(self) -> ExitCode {
        let stderr: String = self.log.iter().map(Notice::for_stderr).chain([self.stderr]).collect();
        // Write errors are ignored: there is nowhere left to report them.
        let _ = io::stderr().lock().write_all(stderr.as_bytes());
        let _ = io::stdout().lock().write_all(self.stdout.as_bytes());
        ExitCode::from(self.code)
    }

    /// Names `commit` if this is the output of `--version`. The program supplies it, so that a new commit
    /// does not rebuild this crate and its dependents.
    #[must_use]
    pub fn with_commit(mut self, commit: &str) -> Self {
        if self.stdout == help::version(None) {
            self.stdout = help::version(Some(commit));
        }
        self
    }

    /// How `etcd` reports `error`. If it is logged, the `notices` collected so far come first.
    pub(super) fn of(error: &ConfigError, notices: &[Notice], args: &[String], table: Table) -> Self {
        if let Some(exit) = error.usage_exit(table) {
            return exit;
        }
        let last = match error {
            ConfigError::ShadowedVariable(variable) => vec![shadowed(variable)],
            _ => vec![
                Notice::new(Level::Info, "Running: ").routine().with("args", crate::shown_arguments(args)),
                Notice::new(Level::Warn, "failed to verify flags").with("error", error.to_string()),
            ],
        };
        Exit {
            code: 1,
            stdout: String::new(),
            log: [notices, &last].concat(),
            stderr: hints::line(error, table).unwrap_or_default(),
        }
    }

    /// A message on standard error, without log formatting.
    pub(super) fn plain(code: u8, text: &str) -> Self {
        Exit { code, stderr: format!("{text}\n"), ..Exit::default() }
    }
}
