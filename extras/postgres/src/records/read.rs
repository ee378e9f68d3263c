//! The calls that only read.

use super::{
    Records,
    checksum::{Checksum, ROW_HASH, is_checksum_row},
    revision,
};
use crate::{
    connection::{Parameters, SILENCE_TIMEOUT},
    error::{Error, Result},
};
use bytes::Bytes;
use oxetcd_api::Revision;
use oxetcd_storage::Table;
use oxetcd_storage_cached::{Fetched, Listed, Progress, Stored};
use std::{sync::atomic::Ordering, time::Duration};
use tokio_postgres::{Row, types::Type};

const CLUSTER: &str = "SELECT oxetcd_format, id, flushed_index FROM {s}.cluster, {s}.progress WHERE one";

const PROGRESS: &str = "\
    SELECT oxetcd_format, id, flushed_index, flushed_revision, compacted, record_bytes, last_deleted \
    FROM {s}.cluster, {s}.progress WHERE one";

/// The upper bound compares rows. Given a plain range, the planner expects a table without statistics to have
/// few rows in it, and sorts all of them for every page.
const LIST: &str = "\
    SELECT revision, tombstone, octet_length(data), meta FROM {s}.records \
    WHERE revision >= $1 AND (revision, 0) <= ($2, 0) ORDER BY revision LIMIT $3";

const FETCH: &str = "\
    SELECT revision, tombstone, octet_length(data), CASE WHEN octet_length(data) <= $2 THEN data END \
    FROM {s}.records WHERE revision = ANY($1)";

/// In milliseconds; -1 if it is turned off. Only Citus has the setting.
const RECOVERY_INTERVAL: &str =
    "SELECT setting::bigint FROM pg_settings WHERE name = 'citus.recover_2pc_interval'";

impl Records {
    /// Checks a result that starts with the columns of [`CLUSTER`]. It fails if the server is behind the
    /// flushed index `known`, because such a server would omit records without an error.
    fn verify<'a>(&self, rows: &'a [Row], known: u64) -> Result<&'a Row> {
        let row = self.schema.verify(rows)?;
        let found = self.schema.unsigned(row, 2)?;
        if found < known { Err(Error::Stale { found, known }) } else { Ok(row) }
    }

    /// Runs a query, preceded in the same round trip by a check that the server is not stale. In the other
    /// order, a standby could miss records, catch up, and then pass the check.
    async fn read(&self, template: &str, parameters: Parameters<'_>) -> Result<Vec<Row>> {
        let mut connection = self.pool.get().await?;
        let query = self.schema.sql(template);
        let cluster = self.schema.sql(CLUSTER);
        let known = self.flushed.load(Ordering::Acquire);
        let (cluster, rows) = connection.query_pair((&cluster, &[]), (&query, parameters)).await?;
        self.verify(&cluster, known)?;
        connection.release();
        Ok(rows)
    }

    pub(super) async fn read_session(&self, id: u64) -> Result<Option<u64>> {
        let sql = "SELECT session FROM {s}.readers WHERE id = $1";
        let rows = self.read(sql, &[(&id.cast_signed(), Type::INT8)]).await?;
        rows.first().map(|row| self.schema.unsigned(row, 0)).transpose()
    }

    /// How long Citus may take to finish an interrupted commit. That is two of its recovery intervals,
    /// because the first recovery after a crash may find a worker still unreachable.
    pub(super) async fn read_recovery_time(&self) -> Result<Duration> {
        let rows = self.read(RECOVERY_INTERVAL, &[]).await?;
        let interval_ms: i64 = rows.first().map_or(Ok(0), |row| self.schema.get(row, 0))?;
        Ok(2 * Duration::from_millis(interval_ms.max(0).unsigned_abs()))
    }

    pub(super) async fn read_state(&self, limit: usize) -> Result<Stored> {
        let schema = &self.schema;
        let known = self.flushed.load(Ordering::Acquire);
        let mut connection = self.pool.get().await?;
        let begin = "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; \
                     SET LOCAL idle_in_transaction_session_timeout = '1min'";
        connection.execute(begin, SILENCE_TIMEOUT).await?;
        let progress = connection.query(&schema.sql(PROGRESS), &[]).await?;
        let progress = self.verify(&progress, known)?;
        let declare = format!(
            "DECLARE state NO SCROLL CURSOR FOR SELECT bucket, key, value, {ROW_HASH} FROM {{s}}.state r"
        );
        connection.execute(&schema.sql(&declare), SILENCE_TIMEOUT).await?;
        let fetch = format!("FETCH {limit} FROM state");
        let mut state = Vec::new();
        loop {
            let page = connection.query(&fetch, &[]).await?;
            let is_last = page.len() < limit;
            state.extend(page);
            if is_last {
                break;
            }
        }
        connection.execute("COMMIT", SILENCE_TIMEOUT).await?;
        connection.release();
        let last_deleted = revision::split(schema.get(progress, 6)?);
        let progress = self.progress(progress, 2)?;
        Ok(Stored {
            progress,
            state: self.verified_state(&state, progress.index)?,
            last_deleted: last_deleted.into_iter().map(|key| self.revision(key)).collect::<Result<_>>()?,
        })
    }

    /// Decodes all rows of `state`, and compares them with the checksum of the flushed `index`, if it has
    /// one.
    fn verified_state(&self, rows: &[Row], index: u64) -> Result<Vec<(Table, Bytes, Bytes)>> {
        let schema = &self.schema;
        let mut state = Vec::with_capacity(rows.len());
        let mut stored = None;
        let mut found = Checksum::default();
        for row in rows {
            let bucket: &str = schema.get(row, 0)?;
            let table = Table::ALL.into_iter().find(|table| table.name() == bucket);
            let table =
                table.ok_or_else(|| schema.damaged(format!("state has the unknown bucket {bucket:?}")))?;
            let key = self.bytes(row, 1)?;
            let value = self.bytes(row, 2)?;
            if is_checksum_row(table, &key) {
                stored = Checksum::decode(&value, schema, index);
            } else {
                found.add(1, schema.get(row, 3)?);
                state.push((table, key, value));
            }
        }
        if let Some(stored) = stored {
            stored.verify(found, schema)?;
        }
        Ok(state)
    }

    pub(super) async fn read_pages(
        &self,
        mut from: Revision,
        last_main: i64,
        limit: usize,
    ) -> Result<Vec<Listed>> {
        let mut listed = Vec::new();
        while listed.len() < limit {
            let read = |size| self.read_page(from, last_main, size);
            let (size, page) = self.row_limits.list.run(limit - listed.len(), read).await?;
            let last = page.get(size - 1).map(|last| last.revision);
            listed.extend(page);
            from = match last {
                Some(Revision { main, sub: i64::MAX }) if main < last_main => Revision::new(main + 1, 0),
                Some(Revision { main, sub }) if sub < i64::MAX => Revision::new(main, sub + 1),
                _ => break,
            };
        }
        Ok(listed)
    }

    async fn read_page(&self, from: Revision, last_main: i64, limit: usize) -> Result<Vec<Listed>> {
        if last_main < from.main {
            return Ok(Vec::new());
        }
        let [from, last] = [from, Revision::new(last_main, i64::MAX)].map(revision::encode);
        let limit = i64::try_from(limit).unwrap_or(i64::MAX);
        let rows = self
            .read(LIST, &[(&&from[..], Type::BYTEA), (&&last[..], Type::BYTEA), (&limit, Type::INT8)])
            .await?;
        let listed = |row: &Row| {
            let (revision, tombstone, len) = self.record(row)?;
            Ok(Listed { revision, tombstone, len, meta: self.bytes(row, 3)? })
        };
        rows.iter().map(listed).collect()
    }

    pub(super) async fn read_all_records(
        &self,
        mut rest: &[Revision],
        len_max: usize,
    ) -> Result<Vec<Fetched>> {
        let mut fetched = Vec::new();
        while !rest.is_empty() {
            let read = |size| self.read_records(&rest[..size], len_max);
            let (size, part) = self.row_limits.fetch.run(rest.len(), read).await?;
            fetched.extend(part);
            rest = &rest[size..];
        }
        Ok(fetched)
    }

    async fn read_records(&self, revisions: &[Revision], len_max: usize) -> Result<Vec<Fetched>> {
        let keys = revision::encode_all(revisions.iter().copied());
        let len_max = i64::try_from(len_max).unwrap_or(i64::MAX);
        let rows =
            self.read(FETCH, &[(&revision::split(&keys), Type::BYTEA_ARRAY), (&len_max, Type::INT8)]).await?;
        let fetched = |row: &Row| {
            let (revision, tombstone, len) = self.record(row)?;
            let data = self.schema.get::<Option<&[u8]>>(row, 3)?.map(Bytes::copy_from_slice);
            Ok(Fetched { revision, tombstone, len, data })
        };
        rows.iter().map(fetched).collect()
    }

    /// The four columns of [`Progress`], from `first` on.
    pub(super) fn progress(&self, row: &Row, first: usize) -> Result<Progress> {
        Ok(Progress {
            index: self.schema.unsigned(row, first)?,
            revision: self.schema.get(row, first + 1)?,
            compacted: self.schema.get(row, first + 2)?,
            record_bytes: self.schema.unsigned(row, first + 3)?,
        })
    }

    /// A record's revision, whether it is a tombstone, and its length.
    fn record(&self, row: &Row) -> Result<(Revision, bool, usize)> {
        let len: i32 = self.schema.get(row, 2)?;
        Ok((self.revision(self.schema.get(row, 0)?)?, self.schema.get(row, 1)?, len.unsigned_abs() as usize))
    }

    fn revision(&self, key: &[u8]) -> Result<Revision> {
        revision::decode(key)
            .ok_or_else(|| self.schema.damaged(format!("a revision has {} bytes", key.len())))
    }

    fn bytes(&self, row: &Row, column: usize) -> Result<Bytes> {
        self.schema.get(row, column).map(Bytes::copy_from_slice)
    }
}
