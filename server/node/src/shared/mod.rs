//! The state shared by the loops and handles of one member.

mod applied_waits;
mod candidacy;
mod clock;
pub(crate) mod damage;
mod hashing;
mod limits;
mod others;
mod pilot;
mod propose;
mod read;
mod redirection;
mod refusals;
mod report;
mod request_ids;
mod revocations;
mod sink;
mod stall;
mod state;
mod term_poll;
mod view;
mod waiters;

pub use crate::tasks::Shutdown;
pub(crate) use candidacy::Candidacy;
pub(crate) use clock::Clock;
pub use clock::unix_nanos;
pub(crate) use hashing::Hashing;
pub use limits::RequestLimits;
pub(crate) use pilot::{Callers, Pilot};
pub use read::Progress;
pub(crate) use read::ReadBarrier;
pub(crate) use redirection::{Redirection, Retries};
pub(crate) use report::MemberReport;
pub(crate) use request_ids::RequestIds;
pub(crate) use stall::Stall;
pub use state::Shared;
pub use view::OpenView;
