#![doc = include_str!("../README.md")]
#![doc(hidden)]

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
