//! The decisions of `etcd --autopilot`, without I/O or a clock: when a member bootstraps a cluster, joins one
//! or replaces itself, and which membership change or leadership transfer the leader makes next.
//!
//! Every process answers at its peer URLs with a `Report`. The server around this crate, its *host*, works in
//! rounds: it fetches the reports of the other processes, passes them in, and carries out the one step that
//! it gets back.
//!
//! * A process without usable data is an `Applicant`. It draws a random member id, and starts only when a
//!   member list holds that id. A member that has lost its log therefore never votes under its old id. A
//!   `Scout` first filters out the answers of other clusters, and a `Record` carries the applicant's progress
//!   across restarts.
//! * Only the leader's `Steward` changes the membership. An applicant's call merely makes the leader fetch
//!   the applicant's current report, so a delayed call does no harm.
//!
//! Reports and records write an absent id as 0. The decisions read such fields through methods that return an
//! `Option` or name the case.
//!
//! In the repository, `docs/design/autopilot.md` has the terms, a worked example and the safety argument.
//! `server/autopilot/tests/traces` has an annotated trace of a bootstrap and a replacement, and
//! `server/autopilot/tests/simulation` is a complete host, on real raft replicas.

mod applicant;
mod disk;
mod handover;
mod identity;
mod reason;
mod record;
mod report;
mod scout;
mod slow_leader;
mod steward;

pub use applicant::{Applicant, Files, Step, WAL_BYTES};
pub use disk::DiskMonitor;
pub use handover::Handover;
pub use identity::{DEFAULT_TOKEN, Identity};
pub use reason::{Hold, NoPlace, Refusal, Stranger, Wait};
pub use record::{Record, Seat};
pub use report::{Answer, Listed, Report, Running, Waiting};
pub use scout::{Contacts, Findings, Scout};
pub use slow_leader::{SlowLeader, Successor};
pub use steward::{Action, Limits, Progress, Round, Steward};
