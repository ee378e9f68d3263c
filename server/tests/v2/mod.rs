//! The v2 HTTP API, as its clients see it.

mod ask;
mod auth;
mod backup;
pub(crate) mod indexes;
mod keys;
mod lives;
mod members;
pub(crate) mod replication;
mod resends;
