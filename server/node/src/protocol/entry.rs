//! Committed entries, as every kind of log delivers them.

use bytes::Bytes;
use oxetcd_machine::{MemberChange, MemberRefusal};

/// A committed entry.
pub struct Entry {
    pub index: u64,
    pub term: u64,
    pub payload: Payload,
}

impl Entry {
    /// The size of the data of `entries`.
    pub(crate) fn total_bytes(entries: &[Entry]) -> usize {
        let bytes = |entry: &Entry| if let Payload::Data(data) = &entry.payload { data.len() } else { 0 };
        entries.iter().map(bytes).sum()
    }
}

pub enum Payload {
    /// A proposal's data; empty in an entry that the log appended by itself.
    Data(Bytes),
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
