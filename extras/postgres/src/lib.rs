//! The log and the records of an oxetcd cluster in PostgreSQL or Citus: what `etcd --datastore-endpoint` runs
//! on.
//!
//! ```no_run
//! use oxetcd_postgres::{Database, Settings};
//!
//! async fn print_term() -> Result<(), Box<dyn std::error::Error>> {
//!     let settings = Settings::parse("postgres://etcd@db.example/etcd?schema=staging", None)?;
//!     let database = Database::open(&settings).await?;
//!     println!("term {}", database.log().head().await?.term);
//!     Ok(())
//! }
//! ```
//!
//! `Settings` parses a libpq URL. `Database` opens a cluster's schema (`tables.sql`) and provides the two
//! traits that a member needs: `LogStore` and `RecordStore`.
//!
//! * A connection pooler in transaction mode works. Behind a pooler, no setting outlives its transaction, and
//!   the only prepared statement has a fallback.
//! * Every call checks that the schema still holds the cluster that was opened.
//! * A read of records fails on a server that is behind what this process has seen committed.
//! * A write succeeds only once the synchronous standbys have it, whatever the role's `synchronous_commit`
//!   is.
//! * Keys and values are always passed as parameters, never as part of the SQL text.

mod connection;
mod connection_set;
mod database;
mod error;
mod hosts;
mod log;
mod pool;
mod records;
mod row_limit;
mod schema;
mod settings;
mod setup;
mod tls;

pub use database::{Contents, Database, Inspection};
pub use settings::{Settings, SettingsError};
