//! A write transaction on the cluster's own schema.

use crate::{
    connection::{Parameters, SILENCE_TIMEOUT},
    error::{Error, Result},
    pool::Pooled,
    schema::{Schema, WRITE_SETTINGS},
};
use oxetcd_storage_cached::Fence;
use std::time::Duration;
use tokio_postgres::{Row, types::Type};

const FENCE: &str = "UPDATE {s}.progress SET term = $1 WHERE one AND term <= $1 AND restore = $2 \
    AND (SELECT last_index FROM {s}.head h WHERE h.one) >= $3 RETURNING flushed_index, flushed_revision";

/// An open transaction. Dropping it closes the connection, which rolls it back.
pub(super) struct Transaction<'a> {
    connection: Pooled<'a>,
    schema: &'a Schema,
    silence: Duration,
}

/// The flushed position, as of the fence's lock.
pub(super) struct Flushed {
    pub(super) index: u64,
    pub(super) revision: i64,
}

impl<'a> Transaction<'a> {
    /// Begins, and checks that the schema still holds this cluster.
    pub(super) async fn begin(mut connection: Pooled<'a>, schema: &'a Schema) -> Result<Transaction<'a>> {
        // The timeout releases the locks of a member that is paused between statements.
        let guard = format!(
            "SELECT oxetcd_format, id, {WRITE_SETTINGS}, set_config('idle_in_transaction_session_timeout', '5s', true) \
             FROM {}.cluster",
            schema.quoted
        );
        let (_, rows) =
            connection.query_pair(("BEGIN ISOLATION LEVEL READ COMMITTED", &[]), (&guard, &[])).await?;
        schema.verify(&rows)?;
        Ok(Transaction { connection, schema, silence: SILENCE_TIMEOUT })
    }

    /// Raises the silence timeout of this transaction's later statements, for a deletion of gigabytes that
    /// cannot be split.
    pub(super) fn expect_bulk_deletion(&mut self) {
        self.silence = Duration::from_secs(300);
    }

    /// Runs a statement, in which `{s}` is the schema.
    pub(super) async fn query(&mut self, template: &str, parameters: Parameters<'_>) -> Result<Vec<Row>> {
        self.query_within(self.silence, template, parameters).await
    }

    /// [`Transaction::query`], during which the server may be silent for `limit`.
    pub(super) async fn query_within(
        &mut self,
        limit: Duration,
        template: &str,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>> {
        let result = self.connection.query_within(limit, &self.schema.sql(template), parameters).await;
        if let Err(error) = &result
            && !error.suggests_failover()
            && self.connection.execute("ROLLBACK", SILENCE_TIMEOUT).await.is_ok()
        {
            self.schema.recover_from(error, &mut self.connection).await;
        }
        result
    }

    /// Locks the row of `progress`; `None` if `fence` has no right to write.
    pub(super) async fn fence(&mut self, fence: Fence) -> Result<Option<Flushed>> {
        let [term, restore, index] = [fence.term, fence.restore, fence.index].map(u64::cast_signed);
        let rows =
            self.query(FENCE, &[(&term, Type::INT8), (&restore, Type::INT8), (&index, Type::INT8)]).await?;
        let Some(row) = rows.first() else { return Ok(None) };
        Ok(Some(Flushed { index: self.schema.unsigned(row, 0)?, revision: self.schema.get(row, 1)? }))
    }

    /// Rolls back, and keeps the connection.
    pub(super) async fn roll_back(mut self) -> Result<()> {
        self.connection.execute("ROLLBACK", SILENCE_TIMEOUT).await?;
        self.connection.release();
        Ok(())
    }

    /// Commits, and returns `outcome`.
    pub(super) async fn commit<T>(mut self, outcome: T) -> Result<T> {
        self.connection.execute("COMMIT", SILENCE_TIMEOUT).await?;
        // A commit reports success with only a warning if its wait for a synchronous standby was cancelled,
        // or if a shard has not committed. It may not be durable then.
        if let Some(warning) = self.connection.warnings().first() {
            return Err(Error::Unconfirmed(warning.message().to_owned()));
        }
        self.connection.release_committed();
        Ok(outcome)
    }
}
