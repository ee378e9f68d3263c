//! A query without parameters that is planned once per session. Planning takes most of a small query's time.
//!
//! The driver numbers its prepared statements, so behind a pooler one client could execute another's. This one has a random
//! name, so any session that has the name has the right query. A session that lacks it reveals a pooler.

use crate::{connection::Connection, error::Result};
use std::{
    hash::{BuildHasher, RandomState},
    sync::atomic::{AtomicBool, Ordering},
};
use tokio_postgres::{Row, error::SqlState};

pub(crate) struct Prepared {
    sql: String,
    prepare: String,
    execute: String,
    /// Set for good once a connection has changed its session.
    is_pooled: AtomicBool,
}

impl Prepared {
    pub(crate) fn new(sql: String) -> Prepared {
        let name = format!("oxetcd_{:016x}", RandomState::new().hash_one(&sql));
        Prepared {
            prepare: format!("PREPARE {name} AS {sql}"),
            execute: format!("EXECUTE {name}"),
            sql,
            is_pooled: AtomicBool::new(false),
        }
    }

    /// Runs the query. A connection serves only one `Prepared`.
    pub(crate) async fn query(&self, connection: &mut Connection) -> Result<Vec<Row>> {
        if !self.is_pooled.load(Ordering::Relaxed) {
            match self.execute(connection).await {
                Err(error)
                    if error.is(&SqlState::INVALID_SQL_STATEMENT_NAME)
                        || error.is(&SqlState::DUPLICATE_PSTATEMENT) =>
                {
                    self.is_pooled.store(true, Ordering::Relaxed);
                }
                result => return result,
            }
        }
        connection.query(&self.sql, &[]).await
    }

    async fn execute(&self, connection: &mut Connection) -> Result<Vec<Row>> {
        if !connection.has_prepared {
            connection.query(&self.prepare, &[]).await?;
            connection.has_prepared = true;
        }
        connection.query(&self.execute, &[]).await
    }
}
