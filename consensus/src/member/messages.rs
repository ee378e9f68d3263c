//! Filters the messages between a member's replica and its peers, and handles *notes*, the membership
//! messages of `note`. A current release *marks* each message that it sends, and an earlier release marks
//! none; see `releases`.

use std::time::Duration;

use super::note::Note;
use super::releases::is_marked;
use super::{ChangeError, Member, MemberError, Replicated, snapshot};
use crate::driver::Transport;
use crate::pb::raftpb::{Message, MessageType};
use crate::replica::{Input, NO_LEADER};

impl<S: Replicated> Member<S> {
    /// Passes a peer's message to the replica, handles it as a note, or ignores it.
    ///
    /// Ignoring a message is as safe as losing it in the network. Raft's messages and notes are repeated, and
    /// a forwarded command times out at its proposer.
    pub(super) fn receive(&mut self, message: Box<Message>, now: Duration) -> Result<(), MemberError> {
        let from = message.from();
        // A note that is unmarked or misaddressed is treated as one of raft's messages. That is harmless: a
        // note has the local type `MsgHup`, which the node rejects from any peer.
        let note = Note::decode(&message).filter(|_| is_marked(&message) && message.to() == self.config.id);
        // A removed member's messages must not reach raft, where they could start elections. The exception is
        // a removed leader, which is followed until it has transferred the leadership. A voter responds by
        // confirming the removal; an earlier release ignores that note. The test against a loop of
        // confirmations is only defensive: of two members that see each other as removed, one is no voter.
        if self.membership().removed.contains(&from) && from != self.status().leader {
            if self.is_voter() && !matches!(note, Some(Note::Removed(_))) {
                self.notes.push((from, Note::Removed(self.membership().voters.clone())));
            }
            return Ok(());
        }
        if let Some(reason) = self.reason_to_ignore(&message) {
            tracing::warn!(from, reason, "ignored a message");
            return Ok(());
        }
        // This must follow the two filters above. One unmarked message from a stranger would otherwise make
        // this member stop expecting a common initial state, and its marks would spread that to its peers.
        self.releases.observe(&message);
        // The initial members may be opened with different states, so a new cluster's leader proposes its own
        // in chunks, and all adopt it. An entry between the chunks would be taken for a chunk. Peers normally
        // hold their requests until that state is complete, but a peer that has met an earlier release does
        // not.
        let would_append = message.r#type() == MessageType::MsgProp || matches!(note, Some(Note::Request(_)));
        if would_append && self.is_proposing_initial_state() {
            tracing::warn!(from, reason = "the initial state is incomplete", "ignored a message");
            return Ok(());
        }
        match note {
            Some(note) => self.take_note(from, note, now),
            None => {
                // A membership change needs a reachable majority, and a leadership transfer a reachable
                // successor. Only a response shows that the link works both ways.
                if matches!(message.r#type(), MessageType::MsgAppResp | MessageType::MsgHeartbeatResp) {
                    self.admission.heard_from(from);
                    self.handovers.heard_from(from);
                }
                self.replica.input(Input::Step(message), now, &self.applier)?;
            }
        }
        Ok(())
    }

    fn reason_to_ignore(&self, message: &Message) -> Option<&'static str> {
        let asks_for_vote = matches!(message.r#type(), MessageType::MsgVote | MessageType::MsgPreVote);
        // An unknown sender is accepted if its message has the mark of a current release. It may have joined,
        // and even been elected, while this member was away. This rule would admit removed members too, which
        // is why `receive` checks for them separately.
        if !is_marked(message) && !self.membership().contains(message.from()) {
            Some("unknown sender")
        } else if self.releases.has_other_initial_members(message) {
            // Such a sender derives other voters from the same log, so its quorums need not overlap with this
            // member's. A member that joins later is configured with the same initial members.
            Some("the sender has other initial members in MemberConfig::members")
        } else if asks_for_vote && self.applier.applied.index == 0 {
            // A learner is promoted only when it has the log. So a member without a log that is asked for its
            // vote has lost its disk, and its vote could elect a leader that lacks committed entries. This
            // catches only a member that was started with `Member::join`: an initial member begins at index
            // 1, even in a new directory.
            Some("this member is taken for a voter, but has lost its log")
        } else if message.snapshot.as_ref().is_some_and(|snapshot| snapshot::decode(snapshot).is_none()) {
            // A snapshot is saved and recorded before it is restored, so an invalid one would stop the member
            // and fail every startup. Only the header is checked, because `Replicated` cannot test a state
            // without restoring it.
            Some("invalid snapshot")
        } else {
            None
        }
    }

    fn take_note(&mut self, from: u64, note: Note, now: Duration) {
        match note {
            Note::Request(change) => {
                // The leader waits at most one election timeout for the change to become safe, which needs
                // responses from a majority of the resulting voters. It then reports the obstacle. A repeated
                // request does not extend the wait, but begins a new wait if the last has ended.
                self.admission.request(
                    change,
                    from,
                    self.replica.node(),
                    now + self.config.election_timeout(),
                );
            }
            Note::Obstacle(change, obstacle) => self.changes.set_obstacle(change, obstacle),
            // A ping matters only if its sender was removed, and `receive` has handled that case.
            Note::Ping => {}
            Note::Removed(voters) => self.removal.confirm(from, voters),
        }
    }

    /// Marks and sends raft's messages, and starts to track the snapshots among them.
    pub(super) fn send(&mut self, mut messages: Vec<Message>, now: Duration, transport: &mut dyn Transport) {
        messages.retain_mut(|message| {
            self.releases.mark(message);
            let id = message.to();
            let Some(snapshot) =
                message.snapshot.as_ref().filter(|_| message.r#type() == MessageType::MsgSnap)
            else {
                return true;
            };
            // An earlier release would restore the snapshot's header as a part of the state, and would forget
            // the membership. So raft is told that the transfer has failed.
            if snapshot::is_extended(snapshot) && self.releases.earlier().contains(&id) {
                self.inbox.push(Input::SnapshotSent { id, arrived: false });
                return false;
            }
            self.transfers.sent(id, snapshot, now, self.config.timeout);
            true
        });
        transport.send(messages);
    }

    /// Advances membership changes, as their requester and as the leader, and sends all notes.
    pub(super) fn exchange_notes(&mut self, now: Duration, transport: &mut dyn Transport) {
        if let Some(change) = self.changes.advance(&self.applier.members, &self.config, now) {
            match self.status().leader {
                NO_LEADER => {}
                // An earlier release would ignore the note. The obstacle only tells the caller why the change
                // times out.
                leader if self.releases.earlier().contains(&leader) => {
                    self.changes.set_obstacle(change, ChangeError::EarlierRelease);
                }
                leader => self.notes.push((leader, Note::Request(change))),
            }
        }
        let members = &self.applier.members;
        self.notes.extend(self.admission.advance(self.replica.node_mut(), members, &self.releases, now));
        // A voter that has missed its removal will campaign, and its peers then tell it. A learner never
        // campaigns, so it has to ask. A member that knows of its removal asks too, because it stops only
        // when every remaining voter has confirmed. A voter that has not applied the removal may still need
        // this member's vote. The interval affects only how soon a removed member stops.
        if (!self.is_voter() || self.removal.is_committed()) && now >= self.ping_at {
            self.ping_at = now + self.config.election_timeout();
            // A member that joins knows no voters before its first snapshot. A removed member's own list may
            // be stale, so it also asks the voters that the last confirmation has named.
            let voters = if members.voters.is_empty() { &self.config.members } else { &members.voters };
            self.notes.extend(voters.union(&self.removal.voters).map(|id| (*id, Note::Ping)));
        }
        for (to, note) in self.notes.drain(..) {
            let mut message = note.encode(self.config.id, to);
            self.releases.mark(&mut message);
            if to == self.config.id {
                self.inbox.push(Input::Step(Box::new(message)));
            } else {
                transport.send(vec![message]);
            }
        }
    }

    fn is_voter(&self) -> bool {
        self.membership().voters.contains(&self.config.id)
    }
}
