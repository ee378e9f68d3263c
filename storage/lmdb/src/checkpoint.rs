//! A checkpoint: a long-lived read transaction. Commits continue, but the pages that it references are not
//! reused until it is dropped, so the file may grow. They do not count as in use.

use crate::{env::Env, raw::ReadTxn};
use oxetcd_storage::{Checkpoint, Result, Table, Visit};
use std::sync::Arc;

pub(crate) struct LmdbCheckpoint {
    // Before `env`: fields drop in order, and the transaction must end before the environment closes.
    txn: ReadTxn,
    env: Arc<Env>,
}

impl LmdbCheckpoint {
    pub(crate) fn new(env: Arc<Env>) -> Result<Self> {
        let txn = env.begin_read()?;
        env.view_begins(txn.snapshot());
        Ok(LmdbCheckpoint { txn, env })
    }
}

impl Drop for LmdbCheckpoint {
    fn drop(&mut self) {
        self.env.view_ends(self.txn.snapshot());
    }
}

impl Checkpoint for LmdbCheckpoint {
    fn scan(&self, table: Table, from: &[u8], visit: &mut Visit<'_>) -> Result<()> {
        self.env.scan(&self.txn, table, from, None, visit)
    }
}
