//! The tests of server processes, by the subjects of the manual. They are one program, so the generic code of
//! their clients compiles once.
//!
//! `OXETCD_SERVER_PROGRAM=/path/to/etcd` runs the tests of clusters with another server, which is how those
//! tests themselves are tested.

mod access;
mod api;
mod archive;
mod autopilot;
mod configuration;
mod console;
mod doctor;
mod failures;
mod harness;
mod history;
mod leases;
mod limits;
mod maintenance;
mod membership;
mod migration;
mod monitoring;
#[cfg(feature = "postgres")]
mod postgres;
mod power;
mod proxies;
mod recovery;
mod support;
mod v2;
mod watches;
