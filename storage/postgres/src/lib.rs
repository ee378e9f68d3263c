//! The log and the records of an oxetcd cluster in PostgreSQL or Citus.
//!
//! [`Settings`] parses a libpq URL. [`Database`] opens a cluster's schema (`tables.sql`) and provides the two traits
//! that a member needs: `LogStore` and `RecordStore`.
//!
//! * Behind a pooler no setting outlives its transaction, and the one prepared statement has a fallback, so transaction mode
//!   works.
//! * Every call checks that the schema still holds the cluster that was opened.
//! * A read of records fails on a server that is behind what this process has seen committed.
//! * A write succeeds only once the synchronous standbys have it, whatever the role's `synchronous_commit` is.
//! * Keys and values are only ever parameters.

mod cancel;
mod connection;
mod database;
mod error;
mod hosts;
mod log;
mod pool;
mod portion;
mod prepared;
mod records;
mod schema;
mod settings;
mod setup;
mod stock;
mod tls;
mod uplink;

pub use database::{Database, Inspection};
pub use settings::{Settings, SettingsError};
