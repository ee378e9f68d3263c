//! The archive's decisions, as a core that does no I/O and reads no clock. `docs/design/archive.md` defines
//! the terms (base, segment, chain, history, head, tail, route, age) and has the safety argument.
//!
//! An object's name holds all its metadata, so nearly every decision is made from a listing. [`Catalog`]
//! turns a listing into the states that can be restored, for writers and readers alike.
//!
//! * **Writing.** The apply loop appends to the [`tail`], and the [`uploader`] drains it. The [`markers`]
//!   tell the uploader where the archive ends. In the background, [`check`] confirms that this end can be
//!   restored, and [`retention`] deletes expired objects.
//! * **Reading.** [`survey()`] lists the archive, [`plan`] picks the objects for a target, and [`cursor`]
//!   stops the replay at the right entry. [`missing`] names the objects that a listing lacks.
//!
//! The code reaches the store and the member only through [`Objects`] and [`Host`]. Their calls are `async`
//! so that the simulation can interleave them; the real ones block, and [`complete`] runs them.

mod catalog;
mod check;
mod cursor;
mod host;
mod markers;
mod missing;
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
pub(crate) use objects::{Directory, Flow, Object, Objects, complete};
pub use plan::Target;
pub(crate) use plan::{Plan, ambiguous, choose_history, is_before, unreachable};
pub(crate) use survey::{Scope, has_data, survey};
pub(crate) use tail::{Now, Tail};
pub(crate) use uploader::Uploader;

/// All times of the core are in microseconds.
const SECOND: i64 = 1_000_000;
/// Times that differ by no more than this count as equal.
const TOLERANCE_US: i64 = SECOND;
/// Stores round the times of their objects down by up to this.
const ROUNDING_US: i64 = SECOND;

/// Rules that the simulation switches off, one at a time, to show that it detects the resulting failure.
/// Outside that test every rule holds, so read `Rule::X.holds()` as `true`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Rule {
    /// Retention keeps an expired base if its chain's later log needs it.
    KeepLiveChains,
    /// Installing a leader's snapshot marks the state as needing upload: the skipped entries may not be
    /// archived.
    ArchiveSnapshots,
    /// The view for a first base is kept while the store is unavailable.
    HoldFirstView,
    /// The tail survives a clean restart.
    SaveTail,
    /// A reader does not mistake uploads during its listing for holes.
    ListAsOfHead,
    /// Retention works even if the store refuses writes.
    DeleteWhenFull,
    /// An object must have expired by the store's clock too.
    AskStoreClock,
    /// A newly entered chain counts as restorable only after a check.
    SeeInListing,
    /// Checks are repeated even if nothing suggests a loss.
    CheckPeriodically,
    /// A record says how long after its commit it may have been applied.
    RecordLag,
    /// A record says how far the member's clock was from the store's.
    RecordSkew,
    /// A restore to a time passes over timestamps that are provably too late.
    RefuteStamps,
    /// A member without recipients adds nothing to an encrypted archive.
    RefusePlaintext,
    /// A change of recipients begins a new chain.
    ChainPerKeys,
    /// A member that follows another's new chain first uploads the entries before that chain.
    CloseChain,
    /// A held view is released once the archive has passed it.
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
