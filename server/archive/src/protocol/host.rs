//! The member, as the uploader sees it.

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
    pub(crate) interval_us: i64,
    pub(crate) base_interval_us: i64,
    /// 0 keeps everything.
    pub(crate) retention_us: i64,
    pub(crate) keys: Keys,
    pub(crate) is_forced: bool,
}

/// What a member encrypts to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Keys {
    None,
    /// A hash of its recipients, with which the numbers of its chains start.
    Recipients(u16),
    Unreadable,
}

impl Keys {
    /// Whether the chain of `head` is encrypted to these.
    pub(super) fn fit(self, head: &Segment) -> bool {
        match self {
            Keys::None => !head.sum.is_encrypted,
            Keys::Recipients(hash) => head.sum.is_encrypted && head.chain >> 16 == u32::from(hash),
            Keys::Unreadable => false,
        }
    }

    pub(super) fn chain(self, random: u32) -> u32 {
        match self {
            Keys::Recipients(hash) => u32::from(hash) << 16 | random & 0xffff,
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

pub(crate) enum Done {
    Base,
    Check(Checked),
    Retention,
}

pub(crate) trait Host {
    type Store: Objects;
    /// The state at one index.
    type View: Clone;
    /// A running job. Dropping it cancels the job.
    type Task;

    fn store(&self) -> &Self::Store;
    fn tail(&self) -> MutexGuard<'_, Tail>;
    fn now(&self) -> Now;
    fn random(&self) -> u32;
    fn is_leader(&self) -> bool;
    fn revision(&self) -> i64;
    fn view(&self) -> Result<(Mark, Self::View), Error>;

    /// A hash of the first key written at `revision`; 0 if there is none.
    fn witness(&self, revision: i64, has_value: bool) -> Result<u32, Error>;

    /// Waits until all entries that were committed before the call are applied. Returns the applied index; `None` without a quorum.
    async fn catch_up(&self) -> Result<Option<u64>, Error>;

    /// Proposes an entry that has a request id and counts as a change.
    async fn announce(&self);

    /// Uploads a segment. Returns it with its checksum, and its size.
    async fn put_segment(&self, segment: Segment, records: Vec<Record>) -> Result<(Segment, u64), Error>;

    fn spawn(&self, job: Job<Self::View>) -> Result<Self::Task, Error>;

    /// The result of a job that has ended.
    fn poll(&self, task: &Self::Task) -> Option<Result<Done, Error>>;
}
