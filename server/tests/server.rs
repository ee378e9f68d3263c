//! The tests of server processes, by the subjects of the manual. They are one program, so the generic code of
//! their clients compiles once.
//!
//! `OXETCD_SERVER_PROGRAM=/path/to/etcd` runs the tests of clusters with another server, which is how those
//! tests themselves are tested.

mod access;
mod api;
mod configuration;
#[cfg(feature = "console")]
#[path = "../../extras/console/tests/server/mod.rs"]
mod console;
mod failures;
mod harness;
mod history;
mod limits;
mod maintenance;
mod membership;
mod migration;
mod monitoring;
#[cfg(feature = "postgres")]
#[path = "../../extras/postgres/member/tests/server/mod.rs"]
mod postgres;
mod power;
mod recovery;
mod support;
mod v2;
mod watches;
