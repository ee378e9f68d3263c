//! The replicated log in PostgreSQL, as an implementation of [`LogStore`].
//!
//! Table `log` has one row for each batch of entries. Table `head` has a single row, with the term, the
//! leader, the end of the log, and the *beat*, a counter that each claim, append and resignation raises. A
//! write is a conditional update of that row, so the database itself orders competing leaders.
//!
//! Every call is one statement and one round trip, so a client that is paused between calls holds no lock.
//! Every result starts with the columns of table `cluster`, and a write changes nothing if those belong to
//! another cluster. In the statements, `{s}` stands for the schema.

use crate::{
    connection::{Connection, Parameters, SILENCE_TIMEOUT},
    error::{Error, Result},
    hosts::Hosts,
    pool::Pool,
    row_limit::RowLimit,
    schema::{FORMAT, Schema, WRITE_SETTINGS},
};
use bytes::Bytes;
use oxetcd_datastore::{Batch, Claim, Evidence, Head, Leader, LogStore, Position, StoreFuture};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio_postgres::{Row, types::Type};

/// How often a statement is tried. If the database's default isolation is above `READ COMMITTED`, concurrent
/// updates of the head fail instead of waiting.
const MAX_ATTEMPTS: usize = 50;

/// One connection for each lane.
const MAX_CONNECTIONS: usize = 2;
/// The most batches in one response.
const PAGE_ROWS: usize = 1000;

const HEAD_COLUMNS: &str =
    "term, leader_id, leader_urls, leader_timeout_ms, beat, last_index, last_hash, halted";

/// Starts a new term. It succeeds only if the term and the beat are still those that the candidate has seen,
/// so at most one candidate wins, and none while the leader is still writing.
const CLAIM: &str = "\
    claimed AS (UPDATE {s}.head \
        SET term = term + 1, beat = beat + 1, leader_id = $3, leader_urls = $4, leader_timeout_ms = $5 \
        WHERE one AND (SELECT ours FROM guard) AND term = $1 AND beat = $2 AND halted IS NULL RETURNING *)";

/// Moves the end of the log, if the term is still the leader's and the log ends where the batch begins. It
/// also succeeds if the log already ends with this batch, so that an append whose response was lost can be
/// repeated.
const APPEND: &str = "\
    moved AS (UPDATE {s}.head SET last_index = $4, last_hash = $5, beat = beat + 1 \
        WHERE one AND (SELECT ours FROM guard) AND term = $1 AND halted IS NULL \
            AND (last_index = $2 AND last_hash = $3 OR last_index = $4 AND last_hash = $5) \
        RETURNING beat)";

const INSERT_BATCH: &str = "\
    inserted AS (INSERT INTO {s}.log (term, previous_index, previous_hash, last_index, last_hash, data) \
        SELECT $1, $2, $3, $4, $5, $6 FROM moved ON CONFLICT DO NOTHING)";

const RESIGN: &str = "\
    resigned AS (UPDATE {s}.head SET leader_id = 0, leader_urls = '{}', leader_timeout_ms = 0, beat = beat + 1 \
        WHERE one AND (SELECT ours FROM guard) AND term = $1)";

const SET_HALTED: &str = "halted AS (UPDATE {s}.head SET halted = $1 WHERE one AND (SELECT ours FROM guard))";

/// Halts the cluster on the condition of [`Evidence::refutes`]. An existing halt mark is written again,
/// because it may not be durable yet.
const HALT_IF_BEHIND: &str = "\
    marked AS (UPDATE {s}.head SET halted = coalesce(halted, $5) \
        WHERE one AND (SELECT ours FROM guard) AND (halted IS NOT NULL OR term < $1 OR last_index < $2 \
            OR last_index < $3 OR last_index = $3 AND last_hash <> $4 \
            OR (SELECT previous_index <= $3 AND (previous_index, previous_hash) <> ($3, $4) \
                FROM {s}.log WHERE log.last_index > $3 ORDER BY log.last_index LIMIT 1)) \
        RETURNING halted)";

/// Reads the batches that start within the first 4 MiB. `octet_length` does not read the data.
const READ: &str = "\
    SELECT oxetcd_format, id, term, previous_index, previous_hash, last_index, last_hash, data \
    FROM {s}.cluster LEFT JOIN ( \
        SELECT *, sum(octet_length(data)) OVER (ORDER BY last_index) - octet_length(data) AS start \
        FROM (SELECT * FROM {s}.log WHERE last_index > $1 ORDER BY last_index LIMIT $3) page \
    ) batches ON start < 4194304 AND last_index <= $2";

pub(crate) struct Log {
    pool: Pool,
    schema: Schema,
    head: Prepared,
    claim: Prepared,
    append: Prepared,
    heartbeat: Prepared,
    resign: Prepared,
    set_halted: Prepared,
    halt_if_behind: Prepared,
    read: String,
    page: RowLimit,
}

impl Log {
    pub(crate) fn new(hosts: Arc<Hosts>, schema: Schema) -> Log {
        let id = schema.cluster_id.cast_signed();
        // `guard` checks the cluster's identity and applies the write settings. The update depends on it, so
        // those settings are in force before the update waits for a lock.
        let write = |parameter_count, changes: &str, result: &str| {
            Prepared::new(parameter_count, |token_check| {
                schema.sql(&format!(
                    "WITH guard AS MATERIALIZED (SELECT oxetcd_format, id, oxetcd_format = {FORMAT} AND id = {id} AS ours, \
                     {WRITE_SETTINGS} FROM {{s}}.cluster WHERE {token_check}), {changes} SELECT oxetcd_format, id{result}"
                ))
            })
        };
        let beat = ", (SELECT beat FROM moved) FROM guard";
        Log {
            head: Prepared::new(0, |token_check| {
                schema.sql(&format!(
                    "SELECT oxetcd_format, id, {HEAD_COLUMNS} FROM {{s}}.cluster, {{s}}.head WHERE one AND {token_check}"
                ))
            }),
            claim: write(5, CLAIM, &format!(", {HEAD_COLUMNS} FROM guard LEFT JOIN claimed ON true")),
            append: write(6, &format!("{APPEND}, {INSERT_BATCH}"), beat),
            heartbeat: write(5, APPEND, beat),
            resign: write(1, RESIGN, " FROM guard"),
            set_halted: write(1, SET_HALTED, " FROM guard"),
            halt_if_behind: write(
                5,
                HALT_IF_BEHIND,
                ", (SELECT halted FROM marked) FROM guard, {s}.head WHERE one",
            ),
            read: schema.sql(READ),
            page: RowLimit::default(),
            pool: Pool::new(hosts, MAX_CONNECTIONS),
            schema,
        }
    }

    /// Runs a statement, and returns at least one row.
    async fn run(&self, statement: &Prepared, parameters: Parameters<'_>) -> Result<Vec<Row>> {
        self.run_within(SILENCE_TIMEOUT, statement, parameters).await
    }

    /// [`Log::run`], during which the server may be silent for `limit`.
    async fn run_within(
        &self,
        limit: Duration,
        statement: &Prepared,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>> {
        let mut connection = self.pool.get().await?;
        let mut attempts = 1;
        let rows = loop {
            match statement.query(&mut connection, limit, parameters).await {
                Ok(rows) => break rows,
                Err(error) if error.is_conflict() && attempts < MAX_ATTEMPTS => attempts += 1,
                Err(error) => {
                    self.schema.recover_from(&error, &mut connection).await;
                    return Err(error);
                }
            }
        };
        // If its wait for a synchronous standby is cancelled, a commit reports success with only a warning.
        // The warning is recognized by its source file, because its text depends on the locale.
        if let Some(warning) =
            connection.warnings().iter().find(|warning| warning.file() == Some("syncrep.c"))
        {
            return Err(Error::Unconfirmed(warning.message().to_owned()));
        }
        connection.release();
        self.schema.verify(&rows)?;
        Ok(rows)
    }

    /// Reads a page of batches. The statement is not prepared, because a plan that was made for an empty log
    /// would scan all of a long one.
    async fn read_page(&self, after: u64, through: u64, limit: usize) -> Result<Vec<Row>> {
        let [after, through, limit] =
            [after, through, limit as u64].map(|number| i64::try_from(number).unwrap_or(i64::MAX));
        let parameters: Parameters<'_> =
            &[(&after, Type::INT8), (&through, Type::INT8), (&limit, Type::INT8)];
        let mut connection = self.pool.get().await?;
        let rows = connection.query(&self.read, parameters).await?;
        connection.release();
        Ok(rows)
    }

    /// Whether an outer join has found a row.
    fn is_found(&self, row: &Row) -> Result<bool> {
        Ok(self.schema.get::<Option<i64>>(row, 2)?.is_some())
    }

    fn position(&self, row: &Row, column: usize) -> Result<Position> {
        Ok(Position {
            index: self.schema.unsigned(row, column)?,
            hash: self.schema.unsigned(row, column + 1)?,
        })
    }

    fn head_of(&self, row: &Row) -> Result<Head> {
        let number = |column| self.schema.unsigned(row, column);
        Ok(Head {
            term: number(2)?,
            leader: Leader { id: number(3)?, peer_urls: self.schema.get(row, 4)?, timeout_ms: number(5)? },
            beat: number(6)?,
            last: self.position(row, 7)?,
            halted: self.schema.get(row, 9)?,
        })
    }

    fn batch_of(&self, row: &Row) -> Result<Batch> {
        Ok(Batch {
            term: self.schema.unsigned(row, 2)?,
            previous: self.position(row, 3)?,
            last: self.position(row, 5)?,
            data: Bytes::copy_from_slice(self.schema.get(row, 7)?),
        })
    }
}

impl LogStore for Log {
    fn head(&self) -> StoreFuture<'_, Head> {
        Box::pin(async move { Ok(self.head_of(&self.run(&self.head, &[]).await?[0])?) })
    }

    fn claim(&self, claim: Claim) -> StoreFuture<'_, Option<Head>> {
        Box::pin(async move {
            let [term, beat, id, timeout_ms] =
                [claim.term, claim.beat, claim.leader.id, claim.leader.timeout_ms].map(u64::cast_signed);
            let parameters: Parameters<'_> = &[
                (&term, Type::INT8),
                (&beat, Type::INT8),
                (&id, Type::INT8),
                (&claim.leader.peer_urls, Type::TEXT_ARRAY),
                (&timeout_ms, Type::INT8),
            ];
            let row = &self.run(&self.claim, parameters).await?[0];
            Ok(self.is_found(row)?.then(|| self.head_of(row)).transpose()?)
        })
    }

    fn append(&self, batch: Batch) -> StoreFuture<'_, Option<u64>> {
        Box::pin(async move {
            let Batch { term, previous, last, data } = batch;
            let numbers = [term, previous.index, previous.hash, last.index, last.hash].map(u64::cast_signed);
            let parameters: Parameters<'_> = &[
                (&numbers[0], Type::INT8),
                (&numbers[1], Type::INT8),
                (&numbers[2], Type::INT8),
                (&numbers[3], Type::INT8),
                (&numbers[4], Type::INT8),
                (&&data[..], Type::BYTEA),
            ];
            let rows = match previous == last {
                true => self.run(&self.heartbeat, &parameters[..numbers.len()]).await?,
                false => {
                    let append = |limit| self.run_within(limit, &self.append, parameters);
                    self.pool.hosts.upload(data.len(), append).await?
                }
            };
            Ok(self.schema.get::<Option<i64>>(&rows[0], 2)?.map(i64::cast_unsigned))
        })
    }

    fn resign(&self, term: u64) -> StoreFuture<'_, ()> {
        Box::pin(
            async move { Ok(self.run(&self.resign, &[(&term.cast_signed(), Type::INT8)]).await.map(drop)?) },
        )
    }

    fn read(&self, after: u64, through: u64) -> StoreFuture<'_, Vec<Batch>> {
        Box::pin(async move {
            let (_, rows) = self.page.run(PAGE_ROWS, |limit| self.read_page(after, through, limit)).await?;
            if !self.is_found(self.schema.verify(&rows)?)? {
                return Ok(Vec::new());
            }
            let mut batches = rows.iter().map(|row| self.batch_of(row)).collect::<Result<Vec<_>>>()?;
            batches.sort_by_key(|batch| batch.last.index);
            Ok(batches)
        })
    }

    fn set_halted(&self, reason: Option<String>) -> StoreFuture<'_, ()> {
        Box::pin(async move { Ok(self.run(&self.set_halted, &[(&reason, Type::TEXT)]).await.map(drop)?) })
    }

    fn halt_if_behind(&self, evidence: Evidence, reason: String) -> StoreFuture<'_, Option<String>> {
        Box::pin(async move {
            let [term, index] =
                [evidence.term, evidence.index].map(|number| i64::try_from(number).unwrap_or(i64::MAX));
            let known =
                evidence.position.map(|known| (known.index.cast_signed(), known.hash.cast_signed())).unzip();
            let parameters: Parameters<'_> = &[
                (&term, Type::INT8),
                (&index, Type::INT8),
                (&known.0, Type::INT8),
                (&known.1, Type::INT8),
                (&reason, Type::TEXT),
            ];
            Ok(self.schema.get(&self.run(&self.halt_if_behind, parameters).await?[0], 2)?)
        })
    }

    fn reconnect(&self) {
        self.pool.hosts.suspect();
    }
}

// A statement that is planned once per session, because planning takes most of a small statement's time.
//
// The driver names its prepared statements by a counter. A connection pooler may switch sessions, so the
// name may be unknown to the session, or may mean another member's statement. Each statement therefore
// compares a parameter with a random token in its own text, and does nothing if they differ.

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
