//! Committed entries, as every kind of log delivers them.

use bytes::Bytes;
use oxetcd_machine::{MemberChange, MemberRefusal};

/// A committed entry.
pub struct Entry {
    /// Its log index.
    pub index: u64,
    /// The term of the leader that appended it.
    pub term: u64,
    /// What it holds.
    pub payload: Payload,
}

impl Entry {
    /// The size of the data of `entries`.
    pub(crate) fn total_bytes(entries: &[Entry]) -> usize {
        let bytes = |entry: &Entry| if let Payload::Data(data) = &entry.payload { data.len() } else { 0 };
        entries.iter().map(bytes).sum()
    }
}

/// The contents of an entry.
pub enum Payload {
    /// A proposal's data; empty in an entry that the log appended by itself.
    Data(Bytes),
    /// A change of the membership.
    Change(Box<DecidedChange>),
}

/// A committed and validated membership change.
pub struct DecidedChange {
    /// The proposal's id; 0 for none.
    pub id: u64,
    /// The change, or why it was rejected.
    pub verdict: Result<MemberChange, MemberRefusal>,
    /// The voters and learners after it, in the database's JSON form.
    pub conf_state: Vec<u8>,
}
