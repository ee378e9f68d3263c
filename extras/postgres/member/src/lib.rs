//! `--datastore-endpoint`: a member whose log and records are in PostgreSQL or Citus.
//!
//! [`open`] loads the state from the database, and returns a log that takes raft's place in the member. See
//! `docs/design/datastore-log.md` and `docs/design/datastore-records.md`.

mod bump;
mod config;
mod error;
mod load;
mod log;
mod retry;
mod start;

pub use config::{DatastoreConfig, DatastoreEndpoint, FLAGS};
pub use load::{check, check_no_raft_data};
pub use start::open;

use error::DatastoreError;
