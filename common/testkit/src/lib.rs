//! The harness of all tests and development tasks that run servers.
//!
//! * [`Process`] runs any server program: captured log, waits, signals, restarts, and no survivors.
//! * [`Server`] is one run of a single member, at the addresses that it logged.
//! * [`Member`] keeps its addresses and flags across restarts. [`start_cluster`] starts several.
//! * [`Postgres`] is a PostgreSQL server, with faults and a standby.
//! * [`skip`] is the only way for a test to pass without running.
//! * [`free_port`], [`http`] and [`http2`] provide ports and raw protocol clients.
//! * [`relay`] injects network faults, and [`poll`] waits for a condition.
//! * [`usage`] measures CPU time and memory, and [`Scrape`] reads metrics.
//! * [`syncs`] traces the order of writes, renames and syncs.
//! * [`seeds`] runs a simulation on all cores.
//!
//! Only tests and `xtask` may depend on this crate.

pub mod http;
pub mod http2;
mod member;
pub mod poll;
mod port;
mod postgres;
mod process;
mod program;
pub mod relay;
mod scrape;
pub mod seeds;
mod server;
mod skip;
mod slots;
mod spawn;
mod stale;
pub mod syncs;
pub mod usage;
mod variables;

pub use member::{Member, initial_cluster, set_initial_cluster, start_cluster};
pub use port::{free_address, free_port};
pub use postgres::{Backup, FaultyPostgres, Pooler, Postgres};
pub use process::{Exited, Process, WaitError};
pub use program::{beside, is_ours, server_program};
pub use rustix::process::Signal;
pub use scrape::Scrape;
pub use server::{READY, Server};
pub use skip::{not_applicable, require_program, skip};
pub use slots::SLOT_COUNT;
pub use variables::env_number;
