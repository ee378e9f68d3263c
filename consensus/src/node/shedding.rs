//! Flow control for a *busy* follower: one whose host has no room for more entries.
//!
//! Raft has no message that asks a leader to wait. A leader sends each entry once while it is *replicating*,
//! but a rejection makes it *probe* and start again from the follower's last entry. etcd's probes carry
//! entries, and repeat at every heartbeat until one is accepted. So a follower that simply dropped appends
//! would be sent the same entries without end.
//!
//! Instead, the host *sheds* each append: it removes the entries, and passes on the rest, which is a valid
//! append too.
//!
//! * A shed probe is answered as usual, so a probing leader finds the end of the common log, and begins to
//!   replicate.
//! * From then on, the rejections of shed appends are withheld. The leader fills its window, and waits.
//! * Every leader sends an append at each heartbeat to a follower that lacks entries. The first that is not
//!   shed is rejected, and the leader resends what is missing.
//!
//! To the leader, all this looks like lost messages.
//!
//! Shedding cannot acknowledge or commit an entry that the follower lacks. For an empty append, raft does
//! both only up to the append's previous index, and only if the log matches there.

use bytes::Bytes;
use raft::eraftpb::{Message, MessageType};

use super::Node;
use crate::pb::raftpb;

/// Marks a shed append on its way from the host to the node. Raft does not use the context of an append.
const SHED: &[u8] = b"shed";

/// Removes the entries of an append that the host has no room for. A busy host must shed empty appends too.
pub fn shed(append: &mut raftpb::Message) {
    append.entries = Vec::new();
    append.context = Some(Bytes::from_static(SHED));
}

pub(super) fn is_shed(message: &Message) -> bool {
    message.msg_type == MessageType::MsgAppend && message.context == SHED
}

impl Node {
    /// Passes a shed append to raft, and withholds a rejection that would only make the leader resend
    /// entries.
    pub(super) fn step_shed(&mut self, append: Message) -> raft::Result<()> {
        // The append is dropped. Raft would respond by acknowledging its commit index, although `loss_guard`
        // had no entries to compare with the committed ones.
        if append.index < self.commit() {
            return Ok(());
        }
        let term = append.term;
        let earlier_messages = self.raw.raft.msgs.len();
        self.raw.step(append)?;
        let messages = &mut self.raw.raft.msgs;
        // Only a response in the append's term counts. The response to a deposed leader has a later term, and
        // must be sent so that this leader steps down.
        match messages.get(earlier_messages).filter(|response| response.term == term) {
            Some(response) if !response.reject => self.shed_matched_in = Some(term),
            Some(_) if self.shed_matched_in == Some(term) => messages.truncate(earlier_messages),
            _ => {}
        }
        Ok(())
    }
}
