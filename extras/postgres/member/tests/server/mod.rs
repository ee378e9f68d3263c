//! Members that keep their data in PostgreSQL.

mod cache;
mod chaos;
mod failover;
mod lost_rows;
pub(crate) mod members;
mod partial;
