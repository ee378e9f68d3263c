//! The writes to the table `readers`.

use super::Records;
use crate::{connection::Parameters, error::Result};
use oxetcd_storage_cached::{Fence, Reader, Status};
use tokio_postgres::{Row, types::Type};

const REGISTER: &str = "\
    INSERT INTO {s}.readers (id, session) VALUES ($1, $2) \
    ON CONFLICT (id) DO UPDATE SET session = $2, beat = 0, applied = 0, compacted = 0";

const HEARTBEAT: &str = "UPDATE {s}.readers SET beat = $3, applied = $4, compacted = $5 WHERE id = $1 AND session = $2 RETURNING id";

const STATUS: &str = "\
    SELECT flushed_index, flushed_revision, p.compacted, record_bytes, id, session, beat, applied, r.compacted \
    FROM {s}.progress p LEFT JOIN {s}.readers r ON true WHERE one";

impl Records {
    pub(super) async fn insert_reader(&self, id: u64, session: u64) -> Result<bool> {
        let [id, session] = [id, session].map(u64::cast_signed);
        let mut transaction = self.begin().await?;
        let sql = "SELECT flushed_index FROM {s}.progress WHERE one AND restore = 0 FOR UPDATE";
        let Some(progress) = transaction.query(sql, &[]).await?.pop() else {
            return transaction.commit(false).await;
        };
        transaction.query(REGISTER, &[(&id, Type::INT8), (&session, Type::INT8)]).await?;
        self.committed(transaction.commit(self.schema.unsigned(&progress, 0)?).await?);
        Ok(true)
    }

    pub(super) async fn update_reader(&self, reader: Reader) -> Result<Status> {
        let [id, session, beat, applied] =
            [reader.id, reader.session, reader.beat, reader.applied].map(u64::cast_signed);
        let parameters: Parameters<'_> = &[
            (&id, Type::INT8),
            (&session, Type::INT8),
            (&beat, Type::INT8),
            (&applied, Type::INT8),
            (&reader.compacted, Type::INT8),
        ];
        let mut transaction = self.begin().await?;
        if transaction.query(HEARTBEAT, parameters).await?.is_empty() {
            // The commit must prove that the status below is durable, but a transaction that writes nothing
            // does not wait for the standbys. So write something. Table `cluster` cannot be used for that: it
            // has no primary key, so a publication would forbid its update.
            transaction.query("UPDATE {s}.progress SET term = term WHERE one", &[]).await?;
        }
        let rows = transaction.query(STATUS, &[]).await?;
        transaction.commit(()).await?;
        let first = rows.first().map_or_else(|| self.schema.only(&rows), Ok)?;
        let readers = match self.schema.get::<Option<i64>>(first, 4)? {
            Some(_) => rows.iter().map(|row| self.reader(row)).collect::<Result<_>>()?,
            None => Vec::new(),
        };
        let progress = self.progress(first, 0)?;
        self.committed(progress.index);
        Ok(Status { progress, readers })
    }

    fn reader(&self, row: &Row) -> Result<Reader> {
        let number = |column| self.schema.unsigned(row, column);
        let compacted = self.schema.get(row, 8)?;
        Ok(Reader { id: number(4)?, session: number(5)?, beat: number(6)?, applied: number(7)?, compacted })
    }

    pub(super) async fn delete_reader(&self, id: u64, session: u64) -> Result<()> {
        let [id, session] = [id, session].map(u64::cast_signed);
        let mut transaction = self.begin().await?;
        let sql = "DELETE FROM {s}.readers WHERE id = $1 AND session = $2";
        transaction.query(sql, &[(&id, Type::INT8), (&session, Type::INT8)]).await?;
        transaction.commit(()).await
    }

    pub(super) async fn expire_reader(&self, fence: Fence, reader: Reader) -> Result<bool> {
        let [id, session, beat] = [reader.id, reader.session, reader.beat].map(u64::cast_signed);
        let sql = "DELETE FROM {s}.readers WHERE id = $1 AND session = $2 AND beat = $3";
        let parameters: Parameters<'_> = &[(&id, Type::INT8), (&session, Type::INT8), (&beat, Type::INT8)];
        Ok(self.delete_fenced(fence, sql, parameters).await?.is_some())
    }
}
