//! The records of a log segment, and positions in the log.

use bytes::Bytes;
use oxetcd_machine::{Member, MemberChange, MemberId};
use prost::Message;

/// A state of the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Moment {
    /// The revision of its keys.
    pub revision: i64,
    /// When its last log entry was applied, in microseconds since the Unix epoch.
    pub time_us: i64,
}

/// The position just after a log entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Mark {
    pub(crate) index: u64,
    /// A hash that identifies the log up to this entry. Index and term cannot do that, because a restored
    /// cluster reuses them. A request id is proposed only once, so two logs with the same id at the same
    /// index are equal up to that index.
    pub(crate) anchor: u64,
    pub(crate) revision: i64,
    pub(crate) time_us: i64,
}

impl Mark {
    pub(crate) fn moment(self) -> Moment {
        Moment { revision: self.revision, time_us: self.time_us }
    }

    /// The index and the anchor, which, unlike the time, are the same on all members.
    pub(crate) fn position(self) -> (u64, u64) {
        (self.index, self.anchor)
    }

    /// The mark after `record`, which follows this one.
    pub(crate) fn advance(self, record: &Record) -> Mark {
        let seed = if record.id == 0 { self.anchor } else { record.id };
        let anchor = [record.index, record.term].into_iter().fold(mix(seed), |hash, word| mix(hash ^ word));
        Mark { index: record.index, anchor, revision: record.revision, time_us: record.time_us }
    }
}

/// The finalizer of SplitMix64.
fn mix(word: u64) -> u64 {
    let word = (word ^ word >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let word = (word ^ word >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    word ^ word >> 31
}

/// An applied log entry.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Record {
    #[prost(uint64, tag = "1")]
    pub(crate) index: u64,
    #[prost(uint64, tag = "2")]
    pub(crate) term: u64,
    /// The request's id; 0 for an entry without one.
    #[prost(fixed64, tag = "3")]
    pub(crate) id: u64,
    #[prost(int64, tag = "4")]
    pub(crate) time_us: i64,
    /// The revision after it, which a replay must reach too.
    #[prost(int64, tag = "5")]
    pub(crate) revision: i64,
    #[prost(bytes = "bytes", tag = "6")]
    pub(crate) data: Bytes,
    #[prost(message, optional, boxed, tag = "7")]
    pub(crate) change: Option<Box<Change>>,
    /// How long before `time_us` it may have been committed, if the member was behind or its clock ahead.
    #[prost(int64, tag = "8")]
    pub(crate) early_us: i64,
    /// How long after `time_us` it may have been committed, if the member's clock was behind the store's.
    #[prost(int64, tag = "9")]
    pub(crate) late_us: i64,
}

/// The entries that a stopped member had not seen in the archive. It stays in the data directory.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct SavedTail {
    /// The mark before the first entry, as a record whose `id` holds the anchor.
    #[prost(message, required, tag = "1")]
    pub(crate) start: Record,
    #[prost(message, repeated, tag = "2")]
    pub(crate) records: Vec<Record>,
    /// The wall-clock time at which the oldest unarchived change was applied.
    #[prost(int64, optional, tag = "3")]
    pub(crate) pending_us: Option<i64>,
    /// The term of the last entry applied.
    #[prost(uint64, tag = "4")]
    pub(crate) term: u64,
}

/// A membership change, as the log decided it.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Change {
    #[prost(uint32, tag = "1")]
    kind: u32,
    #[prost(uint64, tag = "2")]
    member: u64,
    #[prost(string, repeated, tag = "3")]
    peer_urls: Vec<String>,
    #[prost(bool, tag = "4")]
    is_learner: bool,
    #[prost(string, tag = "5")]
    name: String,
    #[prost(string, repeated, tag = "6")]
    client_urls: Vec<String>,
    #[prost(bytes = "vec", tag = "7")]
    pub(crate) conf_state: Vec<u8>,
}

const REJECTED: u32 = 0;
const ADD: u32 = 1;
const PROMOTE: u32 = 2;
const UPDATE: u32 = 3;
const REMOVE: u32 = 4;

impl Change {
    pub(crate) fn new(change: Option<&MemberChange>, conf_state: &[u8]) -> Change {
        let only = |id| Member { id, ..Member::default() };
        let (kind, member) = match change.cloned() {
            None => (REJECTED, Member::default()),
            Some(MemberChange::Add(member)) => (ADD, member),
            Some(MemberChange::Promote(id)) => (PROMOTE, only(id)),
            Some(MemberChange::Update { id, peer_urls }) => (UPDATE, Member { peer_urls, ..only(id) }),
            Some(MemberChange::Remove(id)) => (REMOVE, only(id)),
        };
        let Member { id: member, peer_urls, is_learner, name, client_urls } = member;
        Change {
            kind,
            member: member.get(),
            peer_urls,
            is_learner,
            name,
            client_urls,
            conf_state: conf_state.to_vec(),
        }
    }

    /// The change; `None` if it was rejected.
    pub(crate) fn accepted(&self) -> Option<MemberChange> {
        let Change { kind, member, peer_urls, is_learner, name, client_urls, .. } = self.clone();
        let id = MemberId::new(member);
        match kind {
            ADD => Some(MemberChange::Add(Member { id, peer_urls, is_learner, name, client_urls })),
            PROMOTE => Some(MemberChange::Promote(id)),
            UPDATE => Some(MemberChange::Update { id, peer_urls }),
            REMOVE => Some(MemberChange::Remove(id)),
            _ => None,
        }
    }
}
