//! Failures of the database, and what a member does about each.

use crate::settings::SettingsError;
use oxetcd_datastore::{Severity, StoreError};
use std::{error::Error as _, fmt, io, time::Duration};
use tokio_postgres::error::{DbError, SqlState};

pub(crate) type Result<T> = std::result::Result<T, Error>;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error(transparent)]
    Settings(#[from] SettingsError),
    #[error("{}", Described(.0))]
    Driver(#[from] tokio_postgres::Error),
    #[error("cannot connect to the database at {}", join(.0))]
    Connect(Vec<(String, Error)>),
    #[error(transparent)]
    Lookup(io::Error),
    #[error("the server is a read-only standby, or default_transaction_read_only is on")]
    ReadOnly,
    #[error("the server is behind: it has stored index {found}, but index {known} was committed")]
    Stale { found: u64, known: u64 },
    #[error("the database did not respond for {0:?}")]
    Timeout(Duration),
    #[error("another server has become the primary")]
    Replaced,
    #[error("the database did not confirm a commit, so its outcome is unknown: {0}")]
    Unconfirmed(String),
    #[error("the connections to the database are closed")]
    Closed,
    #[error("the database closed the connection")]
    Disconnected,
    #[error("cannot start the thread for the database connections: {0}")]
    Runtime(#[source] io::Error),
    #[error(
        "schema {schema} has tables that are not oxetcd's ({tables}); choose another with ?schema=NAME in the URL"
    )]
    ForeignTables { schema: String, tables: String },
    #[error(
        "schema {schema} has format version {found}, but this release supports version {supported}; upgrade oxetcd"
    )]
    Format { schema: String, found: i32, supported: i32 },
    #[error("schema {schema} is damaged: {problem}")]
    Damaged { schema: String, problem: String },
    #[error("schema {schema} is damaged: a table that must have one row has none")]
    EmptyTable { schema: String },
    #[error("schema {schema} now holds cluster {found:x} instead of {expected:x}")]
    OtherCluster { schema: String, found: u64, expected: u64 },
    #[error(
        "schema {schema} holds an unfinished restore; wait for `etcdutl snapshot restore`, or run it again"
    )]
    UnfinishedRestore { schema: String },
    #[error("schema {schema} holds no cluster, and --initial-cluster-state=existing forbids creating one")]
    NoCluster { schema: String },
    #[error("permission denied: the database role needs {0}")]
    MissingPrivilege(String),
}

impl Error {
    /// The error that the server sent, if it sent one.
    fn of_server(&self) -> Option<&DbError> {
        match self {
            Error::Driver(error) => error.as_db_error(),
            _ => None,
        }
    }

    pub(crate) fn is(&self, state: &SqlState) -> bool {
        self.of_server().is_some_and(|error| error.code() == state)
    }

    /// Whether the transaction was rolled back because of a concurrent one.
    pub(crate) fn is_conflict(&self) -> bool {
        self.is(&SqlState::T_R_SERIALIZATION_FAILURE) || self.is(&SqlState::T_R_DEADLOCK_DETECTED)
    }

    /// Whether the server has ended the statement at `statement_timeout` or `transaction_timeout`.
    pub(crate) fn is_time_limit(&self) -> bool {
        self.of_server().is_some_and(|error| matches!(error.code().code(), "57014" | "25P04"))
    }

    /// Whether a server has refused a connection because it, the database or the role has too many.
    pub(crate) fn is_connection_limit(&self) -> bool {
        match self {
            Error::Connect(failures) => failures.iter().any(|(_, error)| error.is_connection_limit()),
            error => error.is(&SqlState::TOO_MANY_CONNECTIONS),
        }
    }

    /// Whether the server may have stopped, or may no longer be the primary.
    pub(crate) fn suggests_failover(&self) -> bool {
        self.of_server().is_none()
            || self.is(&SqlState::READ_ONLY_SQL_TRANSACTION)
            || self.is(&SqlState::ADMIN_SHUTDOWN)
    }

    /// Whether a prepared statement's name may be unknown to the session, or mean another statement: one with
    /// other parameters, or on tables that are gone.
    pub(crate) fn suggests_other_statement(&self) -> bool {
        let class = self.of_server().and_then(|error| error.code().code().get(..2));
        matches!(class, Some("0A" | "22" | "26" | "3F" | "42")) || self.is(&SqlState::PROTOCOL_VIOLATION)
    }

    /// The kind of the driver's I/O error.
    pub(crate) fn io_kind(&self) -> Option<io::ErrorKind> {
        let Error::Driver(error) = self else { return None };
        error.source()?.downcast_ref::<io::Error>().map(io::Error::kind)
    }

    pub(crate) fn severity(&self) -> Severity {
        match self {
            Error::Driver(error) => match (error.as_db_error(), self.io_kind()) {
                (Some(error), _) => severity_of(error),
                // TLS has rejected a certificate.
                (None, Some(io::ErrorKind::InvalidData)) => Severity::Refused,
                (None, None) if error.source().is_some() => Severity::Refused,
                (None, _) => Severity::Transient,
            },
            Error::Connect(failures) => {
                let errors = || failures.iter().map(|(_, error)| error);
                // During a failover, the primary is unreachable and the standbys are still read-only.
                let is_standby = |error: &Error| matches!(error, Error::ReadOnly);
                let is_refused =
                    |error: &Error| !is_standby(error) && error.severity() != Severity::Transient;
                match errors().any(is_refused) || errors().all(is_standby) {
                    true => Severity::Refused,
                    false => Severity::Transient,
                }
            }
            Error::Stale { .. }
            | Error::Lookup(_)
            | Error::Disconnected
            | Error::Replaced
            | Error::Timeout(_)
            | Error::Unconfirmed(_) => Severity::Transient,
            Error::Settings(_)
            | Error::ReadOnly
            | Error::NoCluster { .. }
            | Error::UnfinishedRestore { .. }
            | Error::MissingPrivilege(_) => Severity::Refused,
            Error::Closed
            | Error::Runtime(_)
            | Error::ForeignTables { .. }
            | Error::Format { .. }
            | Error::Damaged { .. }
            | Error::EmptyTable { .. }
            | Error::OtherCluster { .. } => Severity::Fatal,
        }
    }
}

fn severity_of(error: &DbError) -> Severity {
    let on_citus_worker =
        error.where_().is_some_and(|context| context.contains("while executing command on"));
    match error.code().code() {
        // A shard that has just moved.
        "42P01" if on_citus_worker => Severity::Transient,
        // A missing table, column or schema; corrupt data or a corrupt index.
        "42P01" | "42703" | "3F000" | "XX001" | "XX002" => Severity::Fatal,
        "53100" => Severity::Refused,
        // PgBouncer reports everything as a protocol violation.
        "08P01" if ["authentication failed", "no such"].iter().any(|text| error.message().contains(text)) => {
            Severity::Refused
        }
        "25P03" | "25P04" => Severity::Transient,
        code => match code.get(..2) {
            Some("08" | "40" | "53" | "55" | "57" | "58" | "XX") => Severity::Transient,
            _ => Severity::Refused,
        },
    }
}

/// A driver's error with its cause, on one line. The server's detail is omitted, because it may quote a row.
struct Described<'a>(&'a tokio_postgres::Error);

impl fmt::Display for Described<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(error) = self.0.as_db_error() else {
            write!(f, "{}", self.0)?;
            let Some(source) = self.0.source() else { return Ok(()) };
            // The driver has no kinds for these errors.
            let remedy = match format!("{} {source}", self.0) {
                text if text.contains("SCRAM iteration count") => {
                    " (100,000); set the role's password again with a lower scram_iterations"
                }
                text if text.contains("does not support TLS") => {
                    "; enable TLS there, or add sslmode=disable to the URL"
                }
                text if text.contains("TLS handshake") && text.contains("x509:") => {
                    "; the URL needs a host name that the certificate has and its CA in sslrootcert=FILE, or another sslmode"
                }
                _ => "",
            };
            return write!(f, ": {source}{remedy}");
        };
        let summary = match error.code().code() {
            "53100" => "the database's disk is full: ",
            "25006" => "the database is read-only: ",
            "42P01" | "42703" | "3F000" => "the cluster's tables were dropped or changed: ",
            _ => "",
        };
        write!(f, "{summary}{} (SQLSTATE {})", error.message(), error.code().code())
    }
}

fn join(failures: &[(String, Error)]) -> String {
    failures.iter().map(|(host, error)| format!("{host}: {error}")).collect::<Vec<_>>().join("; ")
}

impl From<Error> for StoreError {
    fn from(error: Error) -> StoreError {
        let is_missing = matches!(error, Error::EmptyTable { .. })
            || error.is(&SqlState::UNDEFINED_TABLE)
            || error.is(&SqlState::UNDEFINED_SCHEMA);
        match error.severity() {
            Severity::Fatal if is_missing => StoreError::missing_tables(error),
            severity => StoreError::new(severity, error),
        }
    }
}
