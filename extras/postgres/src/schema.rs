//! A cluster's schema: its identity, and what every statement on it must check and set.

use crate::{
    connection::Connection,
    error::{Error, Result},
};
use tokio_postgres::{
    Row,
    error::SqlState,
    types::{FromSql, Type},
};

/// The version of the tables in `tables.sql`.
pub(crate) const FORMAT: i32 = 1;

/// Select list that configures the current transaction for writing, regardless of the role's defaults. A
/// pooler may give the session to another client afterwards.
pub(crate) const WRITE_SETTINGS: &str = "\
    CASE WHEN current_setting('synchronous_commit') <> 'remote_apply' \
        THEN set_config('synchronous_commit', 'on', true) END, \
    set_config('client_min_messages', 'warning', true), \
    set_config('lock_timeout', '2s', true)";

/// Terminates our own sessions that hold locks on the tables while their client is paused in mid-statement.
/// No timeout of the server covers that state.
const TERMINATE_STALLED: &str = "\
    SELECT pg_terminate_backend(pid) FROM pg_stat_activity \
    WHERE datname = current_database() AND usename = session_user \
        AND application_name = current_setting('application_name') \
        AND state = 'active' AND wait_event IN ('ClientRead', 'ClientWrite') AND state_change < now() - interval '3s' \
        AND pid IN (SELECT pid FROM pg_locks JOIN pg_class ON pg_class.oid = relation \
            WHERE granted AND mode = 'RowExclusiveLock' AND relnamespace = $1::regnamespace)";

#[derive(Clone, Debug)]
pub(crate) struct Schema {
    /// The name as an SQL identifier.
    pub(crate) quoted: String,
    pub(crate) cluster_id: u64,
}

impl Schema {
    /// A schema whose cluster is not known yet.
    pub(crate) fn named(name: &str) -> Schema {
        Schema { quoted: format!("\"{}\"", name.replace('"', "\"\"")), cluster_id: 0 }
    }

    /// Replaces `{s}` by the schema's name.
    pub(crate) fn sql(&self, template: &str) -> String {
        template.replace("{s}", &self.quoted)
    }

    /// The only row of a result.
    pub(crate) fn only<'a>(&self, rows: &'a [Row]) -> Result<&'a Row> {
        match rows {
            [row] => Ok(row),
            [] => Err(Error::EmptyTable { schema: self.quoted.clone() }),
            _ => Err(self.damaged(format!("a table that must have one row has {}", rows.len()))),
        }
    }

    /// A column's value.
    pub(crate) fn get<'a, T: FromSql<'a>>(&self, row: &'a Row, column: usize) -> Result<T> {
        row.try_get(column).map_err(|error| self.damaged(Error::from(error).to_string()))
    }

    /// A `bigint` column as unsigned.
    pub(crate) fn unsigned(&self, row: &Row, column: usize) -> Result<u64> {
        self.get(row, column).map(i64::cast_unsigned)
    }

    /// Checks a result that starts with the columns of the table `cluster`, and returns its first row.
    pub(crate) fn verify<'a>(&self, rows: &'a [Row]) -> Result<&'a Row> {
        let row = rows.first().map_or_else(|| self.only(rows), Ok)?;
        let format = self.get(row, 0)?;
        let found = self.unsigned(row, 1)?;
        if format != FORMAT {
            return Err(Error::Format { schema: self.quoted.clone(), found: format, supported: FORMAT });
        }
        if found != self.cluster_id {
            return Err(Error::OtherCluster {
                schema: self.quoted.clone(),
                found,
                expected: self.cluster_id,
            });
        }
        Ok(row)
    }

    pub(crate) fn damaged(&self, problem: impl Into<String>) -> Error {
        Error::Damaged { schema: self.quoted.clone(), problem: problem.into() }
    }

    /// After a lock timeout, frees the locks of paused members, so that a retry succeeds. `connection` must
    /// not be in a transaction.
    pub(crate) async fn recover_from(&self, error: &Error, connection: &mut Connection) {
        if !error.is(&SqlState::LOCK_NOT_AVAILABLE) {
            return;
        }
        match connection.query(TERMINATE_STALLED, &[(&self.quoted, Type::TEXT)]).await {
            Ok(rows) if rows.is_empty() => {}
            Ok(rows) => {
                tracing::warn!(count = rows.len(), "terminated stalled database sessions that held locks")
            }
            Err(error) => tracing::warn!(%error, "cannot terminate stalled database sessions"),
        }
    }
}
