//! The network: messages are delayed, reordered, lost and duplicated, and links can be cut in one
//! direction.

use super::{Event, World};
use crate::machine::Check;
use crate::plan::Release;
use crate::random::mix;
use oxetcd_consensus::raftpb::{Message, MessageType};
use oxetcd_consensus::replica::Input;

/// The most messages of a ReadIndex round that are replayed.
const ROUND_MESSAGES: usize = 6;

impl World {
    /// Sends the outgoing messages of member `id`. The sender is an argument, because a forwarded proposal
    /// names the member that made it.
    pub(super) fn route(&mut self, id: u64) {
        for mut message in std::mem::take(&mut self.outbox) {
            self.drop_unknown_fields(id, &mut message);
            let kind = message.r#type();
            let to = message.to();
            let parts = [id, to, message.term(), message.index(), message.commit()];
            self.trace = parts.into_iter().fold(mix(self.trace, kind as u64), mix);
            self.replay_read_answer(id, &message);
            let is_refused = kind == MessageType::MsgProp && self.process(to).is_none();
            if is_refused || self.cut.contains(&(id, to)) || self.random.chance(self.loss()) {
                match kind {
                    MessageType::MsgProp if self.random.chance(700) => {
                        self.notify(id, Input::Undelivered(Box::new(message)))
                    }
                    _ => self.lose(&message),
                }
                continue;
            }
            // A transport never repeats a proposal, and a snapshot has a connection of its own.
            if !matches!(kind, MessageType::MsgProp | MessageType::MsgSnap)
                && self.random.chance(self.plan.duplication)
            {
                let delay = self.latency();
                self.after(delay, Event::Deliver(Box::new(message.clone())));
            }
            let mut delay = self.latency();
            if (self.plan.ordered || self.healed) && kind != MessageType::MsgSnap {
                let last = self.arrivals.entry((id, to)).or_default();
                delay = delay.max(last.saturating_sub(self.now));
                *last = self.now + delay;
            }
            self.after(delay, Event::Deliver(Box::new(message)));
        }
    }

    /// Answers a ReadIndex request of member `id` with a duplicate of the earlier answer to the same request
    /// id, if there was one. A random delay almost never lasts until just that moment.
    fn replay_read_answer(&mut self, id: u64, message: &Message) {
        let request_id = || message.entries.first().map(|entry| entry.data().to_vec()).unwrap_or_default();
        if message.r#type() == MessageType::MsgReadIndexResp {
            self.read_answers.insert((message.to(), request_id()), message.clone());
        } else if message.r#type() == MessageType::MsgReadIndex
            && let Some(answer) = self.read_answers.remove(&(id, request_id()))
        {
            self.after(1, Event::Deliver(Box::new(answer)));
        }
    }

    /// Delivers duplicates of the last ReadIndex request that member `id` got, and of the acknowledgements
    /// since. They must not confirm the read that it has just begun.
    pub(super) fn replay_read_round(&mut self, id: u64) -> Check {
        if !self.random.chance(5 * self.plan.duplication) {
            return Ok(());
        }
        let round = self.read_rounds.get(&id).cloned().unwrap_or_default();
        round.into_iter().try_for_each(|message| self.send_input(id, Input::Step(Box::new(message))))
    }

    fn remember_read_round(&mut self, message: &Message) {
        let round = self.read_rounds.entry(message.to()).or_default();
        match message.r#type() {
            MessageType::MsgReadIndex => *round = vec![message.clone()],
            MessageType::MsgHeartbeatResp if message.context.is_some() && round.len() < ROUND_MESSAGES => {
                round.push(message.clone());
            }
            _ => {}
        }
    }

    pub(super) fn deliver(&mut self, mut message: Message) -> Check {
        let from = message.from();
        let to = message.to();
        self.drop_unknown_fields(to, &mut message);
        let is_lost = self.promotion.is_some_and(|promotion| promotion.loses(&message));
        if is_lost
            || self.process(to).is_none()
            || self.cut.contains(&(from, to))
            || self.is_shut_out(from, to)
        {
            self.lose(&message);
            return Ok(());
        }
        if self.random.chance(self.loss()) {
            // The connection breaks after the delivery.
            self.lose(&message);
        } else if message.r#type() == MessageType::MsgSnap {
            self.notify(from, Input::SnapshotSent { id: to, arrived: true });
        }
        if let Some(busy) = &mut self.busy_follower {
            busy.receive(&mut message);
        }
        self.exchange_headers(from, to);
        self.remember_read_round(&message);
        self.send_input(to, Input::Step(Box::new(message)))
    }

    /// Only the current release writes and reads the commit index's term in a vote request.
    fn drop_unknown_fields(&self, id: u64, message: &mut Message) {
        if matches!(message.r#type(), MessageType::MsgVote | MessageType::MsgPreVote) && !self.is_current(id)
        {
            message.reject_hint = None;
        }
    }

    /// Tells member `to` what `from` declares now. A delayed message may stem from another release than these
    /// headers.
    fn exchange_headers(&mut self, from: u64, to: u64) {
        let Some(release) = self.process(from).map(|process| process.host.release) else { return };
        let Some(process) = self.process_mut(to) else { return };
        match release {
            Release::Current => process.host.declaring.insert(from),
            Release::Earlier | Release::Etcd => process.host.declaring.remove(&from),
        };
    }

    /// Ends the streams from `peer` to each of `dialers`, after the messages in them, and refuses the next
    /// dials.
    pub(super) fn refuse(&mut self, peer: u64, dialers: &[u64]) {
        for &id in dialers.iter().filter(|id| **id != peer) {
            let drained = self.arrivals.get(&(peer, id)).map_or(0, |last| last.saturating_sub(self.now));
            let delay = drained + self.latency();
            self.after(delay, Event::Refused { id, incarnation: self.members[&id].incarnation, peer });
        }
    }

    /// Puts a firewall that refuses connections between the live member `peer` and `dialers`, for `time`.
    pub(super) fn firewall(&mut self, peer: u64, dialers: &[u64], time: u64) {
        self.cut.extend(dialers.iter().filter(|id| **id != peer).flat_map(|&id| [(id, peer), (peer, id)]));
        self.refuse(peer, dialers);
        self.after(time, Event::Heal);
    }

    /// Loses a message, and may report the failure to its sender.
    fn lose(&mut self, message: &Message) {
        if message.r#type() == MessageType::MsgSnap {
            self.notify(message.from(), Input::SnapshotSent { id: message.to(), arrived: false });
        } else if self.random.chance(300) {
            self.notify(message.from(), Input::Unreachable(message.to()));
        }
    }

    /// Gives the sender `id` its transport's report on a message, after a delay.
    fn notify(&mut self, id: u64, input: Input<u64>) {
        if let Some(incarnation) = self.members.get(&id).map(|member| member.incarnation) {
            let delay = self.latency();
            self.after(delay, Event::Notice { id, incarnation, input });
        }
    }

    fn loss(&self) -> u64 {
        if self.healed { 0 } else { self.plan.loss }
    }

    fn latency(&mut self) -> u64 {
        let (low, high) = if self.healed { (1, 5) } else { self.plan.latency };
        self.random.between(low, high)
    }
}
