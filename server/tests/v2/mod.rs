//! The v2 HTTP API, as its clients see it.

mod ask;
mod auth;
mod backup;
mod keys;
mod lives;
mod members;
pub(crate) mod replication;
mod resends;
