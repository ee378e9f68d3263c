//! Finds out whether the database has room for a log batch, by inserting one and rolling that back.

use super::{Records, transaction::Transaction};
use crate::error::Result;
use tokio_postgres::types::Type;

/// No real batch has a negative index, so this row and an append never wait for each other.
const INSERT: &str = "\
    INSERT INTO {s}.log (last_index, last_hash, previous_index, previous_hash, term, data) \
    VALUES ($1, 0, 0, 0, 0, repeat('x', $2)::bytea)";

impl Records {
    pub(super) async fn insert_and_roll_back(&self, bytes: usize) -> Result<()> {
        let (index, bytes) = (rand::random_range(i64::MIN..0), i32::try_from(bytes).unwrap_or(i32::MAX));
        let mut transaction = Transaction::begin(self.pool.get().await?, &self.schema).await?;
        transaction.query(INSERT, &[(&index, Type::INT8), (&bytes, Type::INT4)]).await?;
        transaction.roll_back().await
    }
}
