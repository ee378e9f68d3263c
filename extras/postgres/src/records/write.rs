//! The writes to the tables `records`, `state` and `progress`.
//!
//! Each write is one transaction. The leader's writes begin with a *fence*, which locks the row of `progress`
//! and checks that no newer leader has written. If the fence refuses, the transaction changes nothing and the
//! call returns `false`. [`RecordStore`](oxetcd_storage_cached::RecordStore) has the contract of each call. A
//! statement takes all its rows as arrays, and `{s}` stands for the schema.

use super::{
    Records,
    checksum::{Checksum, ROW_HASH, is_checksum_row},
    revision,
    transaction::Transaction,
};
use crate::{connection::Parameters, error::Result};
use oxetcd_api::Revision;
use oxetcd_storage::Op;
use oxetcd_storage_cached::{Fence, Flush, Record};
use tokio_postgres::{Row, types::Type};

/// PostgreSQL limits a message to 1 GiB, and copies it several times.
const STATEMENT_BYTES: usize = 16 << 20;

const INSERT: &str = "\
    WITH inserted AS (INSERT INTO {s}.records (revision, tombstone, meta, data) SELECT * FROM unnest($1, $2, $3, $4) \
        ON CONFLICT DO NOTHING RETURNING octet_length(data) AS len) \
    SELECT coalesce(sum(len), 0)::bigint FROM inserted";

/// Deletes records by revision. The sum of their lengths is null if nothing was deleted.
const DELETE: &str = "\
    WITH deleted AS (DELETE FROM {s}.records WHERE revision = ANY($1) RETURNING octet_length(data) AS len) \
    SELECT sum(len)::bigint FROM deleted";

/// A null value deletes its key. Returns the differences in the number of rows and in the sum of their
/// hashes. Its subquery finds the old rows, because a statement does not see its own writes.
const CHANGE_STATE: &str = "\
    WITH changes AS (SELECT bucket, sha256(key) AS key_sha256, key, value FROM unnest($1, $2, $3) c (bucket, key, value)), \
    deleted AS (DELETE FROM {s}.state s USING changes c \
        WHERE c.value IS NULL AND s.bucket = c.bucket AND s.key_sha256 = c.key_sha256), \
    written AS (INSERT INTO {s}.state (bucket, key_sha256, key, value) SELECT * FROM changes WHERE value IS NOT NULL \
    ON CONFLICT (bucket, key_sha256) DO UPDATE SET value = excluded.value), \
    hashes AS MATERIALIZED (SELECT (SELECT {hash} FROM (SELECT c.bucket, c.key, c.value) r) AS added, \
        (SELECT {hash} FROM {s}.state r WHERE r.bucket = c.bucket AND r.key_sha256 = c.key_sha256) AS removed \
        FROM changes c) \
    SELECT count(added) - count(removed), (coalesce(sum(added), 0) - coalesce(sum(removed), 0))::bigint FROM hashes";

const SET_FLUSHED: &str = "UPDATE {s}.progress SET flushed_index = $1, flushed_revision = greatest(flushed_revision, $2), restore = 0 WHERE one";

const DELETE_LOG: &str = "\
    WITH deleted AS (DELETE FROM {s}.log WHERE last_index <= least($1, \
        (SELECT last_index FROM {s}.log ORDER BY last_index OFFSET $2 - 1 LIMIT 1)) RETURNING 1) \
    SELECT count(*) FROM deleted";
/// The most rows of the log that one call deletes.
const LOG_ROWS: usize = 10_000;

/// No real batch has a negative index, so this row and an append never wait for each other.
const INSERT_PROBE: &str = "\
    INSERT INTO {s}.log (last_index, last_hash, previous_index, previous_hash, term, data) \
    VALUES ($1, 0, 0, 0, 0, repeat('x', $2)::bytea)";

const IS_UNUSED: &str = "\
    SELECT FROM {s}.progress p, {s}.head h WHERE p.one AND h.one AND p.term = 0 AND flushed_revision = 0 AND h.term = 0 \
        AND NOT EXISTS (SELECT FROM {s}.state) AND NOT EXISTS (SELECT FROM {s}.readers) \
        AND NOT EXISTS (SELECT FROM {s}.log)";

impl Records {
    pub(super) async fn begin(&self) -> Result<Transaction<'_>> {
        Transaction::begin(self.pool.get().await?, &self.schema).await
    }

    /// Runs one `DELETE` behind the fence; `None` if that refuses.
    pub(super) async fn delete_fenced(
        &self,
        fence: Fence,
        template: &str,
        parameters: Parameters<'_>,
    ) -> Result<Option<Vec<Row>>> {
        let mut transaction = self.begin().await?;
        if transaction.fence(fence).await?.is_none() {
            return transaction.commit(None).await;
        }
        let rows = transaction.query(template, parameters).await?;
        transaction.commit(Some(rows)).await
    }

    pub(super) async fn insert_records(&self, fence: Fence, records: &[Record]) -> Result<bool> {
        let mut transaction = self.begin().await?;
        let Some(flushed) = transaction.fence(fence).await? else { return transaction.commit(false).await };
        // Skip the records that are already flushed. A compaction may have deleted them since, and inserting
        // them again would bring them back.
        let records = &records[records.partition_point(|record| record.revision.main <= flushed.revision)..];
        if records.is_empty() {
            return transaction.commit(true).await;
        }
        let keys = revision::encode_all(records.iter().map(|record| record.revision));
        let tombstones: Vec<bool> = records.iter().map(|record| record.tombstone).collect();
        let (meta, data): (Vec<&[u8]>, Vec<&[u8]>) =
            records.iter().map(|record| (&record.meta[..], &record.data[..])).unzip();
        let columns: Parameters<'_> = &[
            (&revision::split(&keys), Type::BYTEA_ARRAY),
            (&tombstones, Type::BOOL_ARRAY),
            (&meta, Type::BYTEA_ARRAY),
            (&data, Type::BYTEA_ARRAY),
        ];
        let sent_bytes = records.iter().map(|record| record.meta.len() + record.data.len()).sum();
        let rows = self
            .pool
            .hosts
            .upload(sent_bytes, |limit| transaction.query_within(limit, INSERT, columns))
            .await?;
        let bytes: i64 = self.schema.get(self.schema.only(&rows)?, 0)?;
        let sql = "UPDATE {s}.progress SET record_bytes = record_bytes + $1 WHERE one";
        transaction.query(sql, &[(&bytes, Type::INT8)]).await?;
        transaction.commit(true).await
    }

    /// Applies a flush's changes to `state`, and stores its index. Each statement takes at most `limit`
    /// changes.
    pub(super) async fn flush_state(&self, fence: Fence, flush: &Flush, limit: usize) -> Result<bool> {
        let mut transaction = self.begin().await?;
        let Some(flushed) = transaction.fence(fence).await? else { return transaction.commit(false).await };
        if flushed.index > flush.index {
            // The database is already further on, and these changes would take it back.
            return transaction.commit(true).await;
        }
        let mut checksum = Checksum::read(&mut transaction, &self.schema, flushed.index).await?;
        let statement = CHANGE_STATE.replace("{hash}", ROW_HASH);
        let mut rest = &flush.changes[..];
        while !rest.is_empty() {
            let changes;
            (changes, rest) = rest.split_at(fitting(rest).min(limit));
            // Never write the checksum's row as data. A snapshot from an earlier release may contain that
            // row.
            let changes: Vec<&Op> =
                changes.iter().filter(|change| !is_checksum_row(change.table, &change.key)).collect();
            let buckets: Vec<&str> = changes.iter().map(|change| change.table.name()).collect();
            let (keys, values): (Vec<&[u8]>, Vec<Option<&[u8]>>) =
                changes.iter().map(|change| (&change.key[..], change.value.as_deref())).unzip();
            let columns: Parameters<'_> =
                &[(&buckets, Type::TEXT_ARRAY), (&keys, Type::BYTEA_ARRAY), (&values, Type::BYTEA_ARRAY)];
            let sent_bytes = changes.iter().copied().map(change_bytes).sum();
            let rows = self
                .pool
                .hosts
                .upload(sent_bytes, |limit| transaction.query_within(limit, &statement, columns))
                .await?;
            let difference = self.schema.only(&rows)?;
            checksum.add(self.schema.get(difference, 0)?, self.schema.get(difference, 1)?);
        }
        checksum.write(&mut transaction, &self.schema, flush.index).await?;
        let index = flush.index.cast_signed();
        transaction.query(SET_FLUSHED, &[(&index, Type::INT8), (&flush.revision, Type::INT8)]).await?;
        self.committed(transaction.commit(flush.index).await?);
        Ok(true)
    }

    pub(super) async fn compact(
        &self,
        fence: Fence,
        compaction: i64,
        revisions: &[Revision],
    ) -> Result<bool> {
        let mut transaction = self.begin().await?;
        let compaction: Parameters<'_> = &[(&compaction, Type::INT8)];
        // Check the readers again under the lock. A member may have registered since the leader's last
        // heartbeat.
        if transaction.fence(fence).await?.is_none()
            || !transaction
                .query("SELECT FROM {s}.readers WHERE compacted < $1", compaction)
                .await?
                .is_empty()
        {
            return transaction.commit(false).await;
        }
        if revisions.is_empty() {
            let sql =
                "UPDATE {s}.progress SET compacted = greatest(compacted, $1), last_deleted = '' WHERE one";
            transaction.query(sql, compaction).await?;
            return transaction.commit(true).await;
        }
        let keys = revision::encode_all(revisions.iter().copied());
        let rows = transaction.query(DELETE, &[(&revision::split(&keys), Type::BYTEA_ARRAY)]).await?;
        if let Some(bytes) = self.schema.get::<Option<i64>>(self.schema.only(&rows)?, 0)? {
            let sql = "UPDATE {s}.progress SET record_bytes = record_bytes - $1, last_deleted = $2 WHERE one";
            transaction.query(sql, &[(&bytes, Type::INT8), (&keys, Type::BYTEA)]).await?;
        }
        transaction.commit(true).await
    }

    pub(super) async fn trim_log(&self, fence: Fence, through: u64) -> Result<bool> {
        let through = i64::try_from(through).unwrap_or(i64::MAX);
        let delete = |limit: usize| async move {
            self.delete_fenced(fence, DELETE_LOG, &[(&through, Type::INT8), (&(limit as i64), Type::INT8)])
                .await
        };
        let mut left = LOG_ROWS;
        while left > 0 {
            let (limit, Some(rows)) = self.row_limits.trim.run(left, delete).await? else { return Ok(false) };
            let count = self.schema.unsigned(self.schema.only(&rows)?, 0)?;
            left = if count < limit as u64 { 0 } else { left - limit };
        }
        Ok(true)
    }

    /// Finds out whether the log has room for a batch of `bytes`, without changing the log.
    pub(super) async fn insert_and_roll_back(&self, bytes: usize) -> Result<()> {
        let index = rand::random_range(i64::MIN..0);
        let bytes = i32::try_from(bytes).unwrap_or(i32::MAX);
        let mut transaction = self.begin().await?;
        transaction.query(INSERT_PROBE, &[(&index, Type::INT8), (&bytes, Type::INT4)]).await?;
        transaction.roll_back().await
    }

    pub(super) async fn start_restore(&self, token: u64) -> Result<bool> {
        let mut transaction = self.begin().await?;
        transaction.query("SELECT FROM {s}.progress WHERE one FOR UPDATE", &[]).await?;
        if transaction.query(IS_UNUSED, &[]).await?.is_empty() {
            return transaction.commit(false).await;
        }
        let sql = "UPDATE {s}.progress SET restore = $1, record_bytes = 0 WHERE one";
        transaction.query(sql, &[(&token.cast_signed(), Type::INT8)]).await?;
        transaction.expect_bulk_deletion();
        transaction.query("TRUNCATE {s}.records", &[]).await?;
        transaction.commit(true).await
    }
}

fn change_bytes(change: &Op) -> usize {
    change.key.len() + change.value.as_ref().map_or(0, |value| value.len())
}

/// How many of the first `changes` go into one statement; at least one.
fn fitting(changes: &[Op]) -> usize {
    let mut bytes = 0;
    let overflows = |change: &Op| {
        // The constant is the assumed cost of a row, so that a statement of many tiny rows is bounded in time
        // too.
        bytes += change_bytes(change) + 512;
        bytes > STATEMENT_BYTES
    };
    changes.iter().position(overflows).map_or(changes.len(), |at| at.max(1))
}
