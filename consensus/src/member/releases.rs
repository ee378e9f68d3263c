//! Tells peers of an earlier release from current ones, so that a cluster can be upgraded one member at a time.
//!
//! An *earlier release* knows only format 1, and stops at a membership change or an initial state in the log. A current member
//! *marks* its messages with flags in the field `vote`, which raft does not use between members. The upper half of that
//! field is a checksum of the founders.

use std::collections::BTreeSet;

use crate::pb::raftpb::{Message, MessageType};

const READS_FORMAT_2: u64 = 1;
const SHARES_INITIAL_STATE: u64 = 2;

pub(super) struct Releases {
    founders_checksum: u64,
    /// The peers whose last message had no mark.
    earlier: BTreeSet<u64>,
    /// False once any founder is known to have begun on an earlier release. Marks spread that, so that no follower waits for
    /// an initial state which its leader will not propose.
    pub(super) shares_initial_state: bool,
}

pub(super) fn is_marked(message: &Message) -> bool {
    message.vote() & READS_FORMAT_2 != 0
}

impl Releases {
    pub(super) fn new(founders: &BTreeSet<u64>, shares_initial_state: bool) -> Releases {
        let checksum = founders.iter().fold(0, |sum, id| crc32c::crc32c_append(sum, &id.to_be_bytes()));
        Releases { founders_checksum: checksum.into(), earlier: BTreeSet::new(), shares_initial_state }
    }

    pub(super) fn mark(&self, message: &mut Message) {
        let shares = if self.shares_initial_state { SHARES_INITIAL_STATE } else { 0 };
        message.vote = Some(self.founders_checksum << 32 | shares | READS_FORMAT_2);
    }

    /// Such a sender would derive other voters from the same log.
    pub(super) fn has_other_founders(&self, message: &Message) -> bool {
        is_marked(message) && message.vote() >> 32 != self.founders_checksum
    }

    pub(super) fn observe(&mut self, message: &Message) {
        // A relayed request names its first sender, but has the mark of its last.
        if matches!(message.r#type(), MessageType::MsgProp | MessageType::MsgReadIndex) {
            return;
        }
        self.shares_initial_state &= message.vote() & SHARES_INITIAL_STATE != 0;
        if is_marked(message) {
            self.earlier.remove(&message.from());
        } else if self.earlier.insert(message.from()) {
            tracing::warn!(
                peer = message.from(),
                "a peer runs an earlier release, which cannot follow membership changes"
            );
        }
    }

    /// The peers that ran an earlier release when they were last heard.
    pub(super) fn earlier(&self) -> &BTreeSet<u64> {
        &self.earlier
    }
}
