//! Decides which messages pass between a member's replica and its peers, and handles notes.

use std::time::Duration;

use super::note::Note;
use super::releases::is_marked;
use super::{ChangeError, Member, MemberError, Replicated, snapshot};
use crate::driver::Transport;
use crate::pb::raftpb::{Message, MessageType};
use crate::replica::Input;

impl<S: Replicated> Member<S> {
    pub(super) fn receive(&mut self, message: Box<Message>, now: Duration) -> Result<(), MemberError> {
        let from = message.from();
        let note = Note::decode(&message).filter(|_| is_marked(&message) && message.to() == self.config.id);
        // A removed leader is followed until it has handed over.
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
        self.releases.observe(&message);
        // Peers hold their requests until the initial state is complete, unless they have met an earlier release.
        let would_append = message.r#type() == MessageType::MsgProp || matches!(note, Some(Note::Request(_)));
        if would_append && self.is_proposing_initial_state() {
            tracing::warn!(from, reason = "the initial state is incomplete", "ignored a message");
            return Ok(());
        }
        match note {
            Some(note) => self.take_note(from, note, now),
            None => {
                // Only a response shows that the link works both ways.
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
        // A marked stranger may have joined, and even been elected, while this member was away.
        if !is_marked(message) && !self.membership().contains(message.from()) {
            Some("unknown sender")
        } else if self.releases.has_other_founders(message) {
            Some("the sender has other founders in MemberConfig::members")
        } else if asks_for_vote && self.applier.applied.index == 0 {
            // Only a learner that has the log is promoted.
            Some("this member is taken for a voter, but has lost its log")
        } else if message.snapshot.as_ref().is_some_and(|snapshot| snapshot::decode(snapshot).is_none()) {
            Some("invalid snapshot")
        } else {
            None
        }
    }

    fn take_note(&mut self, from: u64, note: Note, now: Duration) {
        match note {
            Note::Request(change) => {
                self.admission.request(
                    change,
                    from,
                    self.replica.node(),
                    now + self.config.election_timeout(),
                );
            }
            Note::Obstacle(change, obstacle) => self.changes.set_obstacle(change, obstacle),
            Note::Ping => {}
            Note::Removed(voters) => self.removal.confirm(from, voters),
        }
    }

    pub(super) fn send(&mut self, mut messages: Vec<Message>, now: Duration, transport: &mut dyn Transport) {
        messages.retain_mut(|message| {
            self.releases.mark(message);
            let id = message.to();
            let Some(snapshot) =
                message.snapshot.as_ref().filter(|_| message.r#type() == MessageType::MsgSnap)
            else {
                return true;
            };
            // An earlier release would restore the header as part of the state, and forget the membership.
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
                0 => {}
                leader if self.releases.earlier().contains(&leader) => {
                    self.changes.set_obstacle(change, ChangeError::EarlierRelease);
                }
                leader => self.notes.push((leader, Note::Request(change))),
            }
        }
        let members = &self.applier.members;
        self.notes.extend(self.admission.advance(self.replica.node_mut(), members, &self.releases, now));
        // A voter that has missed its removal campaigns, and is told then. Any other member has to ask.
        if (!self.is_voter() || self.removal.is_committed()) && now >= self.ping_at {
            self.ping_at = now + self.config.election_timeout();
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
