//! The interface through which the uploader reaches its member: settings, clocks, state and background jobs.

use super::{
    check::{Check, Checked},
    objects::Objects,
    retention::Retention,
    tail::{Now, Tail},
};
use crate::{
    error::Error,
    format::{Mark, Record, Segment},
};
use parking_lot::MutexGuard;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Settings {
    pub(crate) cluster_id: u64,
    /// How long a change may wait for its upload.
    pub(crate) interval_us: i64,
    /// The time between bases of a cluster that changes.
    pub(crate) base_interval_us: i64,
    /// How far back restores must reach; 0 keeps everything.
    pub(crate) retention_us: i64,
    pub(crate) keys: Keys,
    /// Whether the member was forced into a new cluster. The old cluster may still be writing to its history.
    pub(crate) is_forced: bool,
}

/// Whether a member encrypts its uploads, and to which recipients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Keys {
    /// The member uploads plaintext.
    None,
    /// A hash of the member's recipients. It forms the upper half of the number of each chain that the member
    /// begins, so a listing shows whether a chain has the same recipients.
    Recipients(u16),
    /// Recipients are configured but could not be read, so the member must not upload.
    Unreadable,
}

impl Keys {
    /// Whether the chain of `head` is encrypted as this member would encrypt it.
    pub(super) fn fit(self, head: &Segment) -> bool {
        match self {
            Keys::None => !head.sum.is_encrypted,
            Keys::Recipients(hash) => head.sum.is_encrypted && head.chain >> 16 == u32::from(hash),
            Keys::Unreadable => false,
        }
    }

    /// Makes a chain number that [`Keys::fit`] recognizes.
    pub(super) fn new_chain_number(self, random: u32) -> u32 {
        match self {
            Keys::Recipients(hash) => (u32::from(hash) << 16) | (random & 0xffff),
            _ => random,
        }
    }
}

/// Work that runs beside the uploader, so that it does not delay the log.
pub(crate) enum Job<View> {
    /// Uploads `view`, which is at `mark`, into the chain of `head`.
    Base {
        head: Segment,
        mark: Mark,
        view: View,
    },
    Check(Check),
    Retention(Retention),
}

/// The result of a [`Job`] that has succeeded.
pub(crate) enum Done {
    Base,
    Check(Checked),
    Retention,
}

/// The member that an uploader runs in.
pub(crate) trait Host {
    type Store: Objects;
    /// The state at one index.
    type View: Clone;
    /// A running job. Dropping it cancels the job.
    type Task;

    fn store(&self) -> &Self::Store;
    /// Locks the tail. The lock is not reentrant and blocks the apply loop, so never hold it across I/O or
    /// [`Host::view`].
    fn tail(&self) -> MutexGuard<'_, Tail>;
    fn now(&self) -> Now;
    fn random(&self) -> u32;
    fn is_leader(&self) -> bool;
    fn revision(&self) -> i64;
    /// Takes a consistent view of the applied state, and returns it with its position in the log.
    fn view(&self) -> Result<(Mark, Self::View), Error>;

    /// A hash of the first key written at `revision`, with its value if `has_value`; 0 if there is no such
    /// key.
    fn witness(&self, revision: i64, has_value: bool) -> Result<u32, Error>;

    /// Waits until all entries that were committed before the call are applied. Returns the applied index;
    /// `None` without a quorum.
    async fn catch_up(&self) -> Result<Option<u64>, Error>;

    /// Proposes an entry that has a request id and counts as a change.
    async fn announce(&self);

    /// Uploads a segment. Returns it with its checksum, and its size.
    async fn put_segment(&self, segment: Segment, records: Vec<Record>) -> Result<(Segment, u64), Error>;

    fn spawn(&self, job: Job<Self::View>) -> Result<Self::Task, Error>;

    /// The job's result; `None` while the job runs.
    fn poll(&self, task: &Self::Task) -> Option<Result<Done, Error>>;
}
