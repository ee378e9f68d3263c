//! The archive's decisions, as a core that does no I/O and reads no clock.
//!
//! [`Catalog`] defines what can be restored, for the uploader, retention and restores alike. The code reaches the store and
//! the member only through [`Objects`] and [`Host`]. Their calls are `async` so that the simulation can interleave them; the
//! real ones block, and [`complete`] runs them.

mod catalog;
mod check;
mod cursor;
mod host;
mod markers;
mod objects;
mod plan;
mod retention;
#[cfg(test)]
mod simulation;
mod survey;
mod tail;
mod uploader;

pub(crate) use catalog::{Catalog, Stored};
pub(crate) use cursor::Cursor;
pub(crate) use host::{Done, Host, Job, Keys, Settings};
pub(crate) use objects::{Flow, Folder, Object, Objects, complete};
pub use plan::Target;
pub(crate) use plan::{Plan, ambiguous, choose_history, is_before, unreachable};
pub(crate) use survey::{Scope, survey};
pub(crate) use tail::{Now, Tail};
pub(crate) use uploader::Uploader;

/// All times of the core are in microseconds.
const SECOND: i64 = 1_000_000;
/// Times that differ by no more than this count as equal.
const TOLERANCE_US: i64 = SECOND;
/// Stores round the times of their objects down by up to this.
const ROUNDING_US: i64 = SECOND;

/// Rules that the simulation switches off, one at a time, to show that it notices.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Rule {
    KeepLiveChains,
    ArchiveSnapshots,
    HoldFirstView,
    SaveTail,
    ListAsOfHead,
    DeleteWhenFull,
    AskStoreClock,
    SeeInListing,
    CheckPeriodically,
    RecordLag,
    RecordSkew,
    RefuteStamps,
    RefusePlaintext,
    ChainPerKeys,
    CloseChain,
    DropUnusedView,
}

impl Rule {
    fn holds(self) -> bool {
        #[cfg(test)]
        return simulation::BROKEN.get() != Some(self);
        #[cfg(not(test))]
        true
    }
}
