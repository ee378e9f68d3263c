//! A statement that is planned once per session, because planning takes most of a small statement's time.
//!
//! The driver names its prepared statements by a counter. A connection pooler may switch sessions, so the
//! name may be unknown to the session, or may mean another member's statement. Each statement therefore
//! compares a parameter with a random token in its own text, and does nothing if they differ.

use crate::{
    connection::{Connection, Parameters},
    error::Result,
};
use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};
use tokio_postgres::{Row, types::Type};

pub(crate) struct Prepared {
    sql: String,
    token: i64,
    /// Set permanently once a pooler is seen to switch sessions. The statement then runs unprepared.
    is_pooled: AtomicBool,
}

impl Prepared {
    /// Builds the SQL by passing the token check, an SQL condition, to `statement`. If the condition is
    /// false, the SQL must change nothing and return no row. If it is true, the SQL must return a row.
    pub(crate) fn new(parameter_count: usize, statement: impl FnOnce(&str) -> String) -> Prepared {
        let token = rand::random_range(1..=i64::MAX);
        let sql = statement(&format!("${} = {token}", parameter_count + 1));
        Prepared { sql, token, is_pooled: AtomicBool::new(false) }
    }

    /// Runs the statement, during which the server may be silent for `limit`.
    pub(crate) async fn query(
        &self,
        connection: &mut Connection,
        limit: Duration,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>> {
        let parameters = [parameters, &[(&self.token, Type::INT8)]].concat();
        if !self.is_pooled.load(Ordering::Relaxed) {
            match connection.query_prepared(limit, self.token, &self.sql, &parameters).await {
                Ok(rows) if rows.is_empty() => {}
                Err(error) if error.suggests_other_statement() => {}
                result => return result,
            }
        }
        let rows = connection.query_within(limit, &self.sql, &parameters).await?;
        self.is_pooled.fetch_or(!rows.is_empty(), Ordering::Relaxed);
        Ok(rows)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Settings, connection::SILENCE_TIMEOUT};
    use oxetcd_testkit::Postgres;

    #[tokio::test]
    async fn statement_is_prepared_once_and_name_collisions_are_harmless() -> Result<()> {
        let Some(postgres) = Postgres::start() else { return Ok(()) };
        let settings = Settings::parse_with_env(&postgres.url(), None, |_| None).expect("a valid URL");
        let mut connection = Connection::open(&settings, &settings.hosts[0], None).await?;
        connection.execute("CREATE TABLE runs (name text)", SILENCE_TIMEOUT).await?;
        let insert = |name: &str| {
            Prepared::new(0, |guard| format!("INSERT INTO runs SELECT '{name}' WHERE {guard} RETURNING name"))
        };
        let first = insert("first");
        let misled = insert("misled");
        let forgotten = insert("forgotten");
        for statement in [&first, &first, &forgotten] {
            statement.query(&mut connection, SILENCE_TIMEOUT, &[]).await?;
        }
        assert_eq!(connection.query("SELECT FROM pg_prepared_statements", &[]).await?.len(), 2);

        // Simulates a pooler that switches the session.
        connection.query_prepared(SILENCE_TIMEOUT, misled.token, &first.sql, &[(&0i64, Type::INT8)]).await?;
        assert_eq!(misled.query(&mut connection, SILENCE_TIMEOUT, &[]).await?.len(), 1);
        connection.execute("DEALLOCATE ALL", SILENCE_TIMEOUT).await?;
        assert_eq!(forgotten.query(&mut connection, SILENCE_TIMEOUT, &[]).await?.len(), 1);
        assert_eq!(
            postgres.sql("SELECT string_agg(name, ' ') FROM runs"),
            "first first forgotten misled forgotten"
        );
        Ok(())
    }
}
