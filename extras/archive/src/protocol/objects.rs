//! The interface through which the core lists, marks and deletes objects in the store.

use super::catalog::Stored;
use crate::{
    error::Error,
    format::{HistoryId, Part, Segment},
};
use futures::FutureExt;

/// An object in the store, as its name describes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Object {
    /// An empty marker that names the newest segment of a history.
    Head(Segment),
    Segment(Segment),
    /// A piece of a base snapshot.
    Part(Part),
}

impl Object {
    /// Returns `None` for a name that is not of this archive format.
    pub(crate) fn parse(name: &str) -> Option<Object> {
        let segment = Segment::parse(name).map(Object::Segment);
        segment
            .or_else(|| Segment::parse_head(name).map(Object::Head))
            .or_else(|| Part::parse(name).map(Object::Part))
    }

    pub(crate) fn name(&self) -> String {
        match self {
            Object::Head(head) => head.head_name(),
            Object::Segment(segment) => segment.name(),
            Object::Part(part) => part.name(),
        }
    }
}

/// The objects that a listing covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Directory {
    /// The head markers of all histories.
    Heads,
    /// The head markers of one history, from an index on.
    HeadsOf(HistoryId, u64),
    /// The parts of a history's bases, from an index on.
    Bases(HistoryId, u64),
    /// A history's segments that end at an index or later.
    Log(HistoryId, u64),
}

/// How a listing continues after an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Flow {
    Continue,
    /// No object with a higher index is needed. This ends a sorted listing.
    Beyond,
    /// Ends the listing, sorted or not.
    Stop,
}

/// The store. A write that returns an error may still have taken effect.
pub(crate) trait Objects {
    /// The histories that have a directory.
    async fn histories(&self) -> Result<Vec<HistoryId>, Error>;

    /// Visits objects in any order. Those that are written or deleted meanwhile may be left out.
    async fn list(
        &self,
        directory: Directory,
        visit: &mut dyn FnMut(Stored<Object>) -> Flow,
    ) -> Result<(), Error>;

    /// Writes the marker for `head`. Writing it again renews its modification time.
    async fn put_head(&self, head: Segment) -> Result<(), Error>;

    /// Deletes objects, unless they are gone already.
    async fn delete(&self, objects: &[Object]) -> Result<(), Error>;

    /// Whether `error` means that the store has refused a request, and would refuse it again.
    fn is_permanent_refusal(error: &Error) -> bool;
}

/// Runs a future of the core to its end. Panics if the future yields, which it never does with the real,
/// blocking store and host.
pub(crate) fn complete<T>(work: impl Future<Output = T>) -> T {
    work.now_or_never().expect("blocking calls never yield")
}
