//! The raft loop's one channel, on which heartbeats, votes and acknowledgements overtake entries.

use super::pending_reads::{PendingReads, ReadsUpTo};
use crate::log::Read;
use crossbeam_channel::{Receiver, Sender, unbounded};
use oxetcd_consensus::{node::Status, raftpb::MessageType, replica};
use std::{
    collections::VecDeque,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Instant,
};

/// The most entries and bytes in one round. They bound how long heartbeats and votes wait for the loop.
const ROUND_ENTRIES: usize = 4096;
const ROUND_BYTES: usize = 4 << 20;

/// An event for the replica.
pub(crate) type Input = replica::Input<ReadsUpTo>;

/// An event for the raft loop.
pub(crate) enum Mail {
    Input(Input),
    /// A batch of [`PendingReads`] has begun.
    Reads,
    /// The streams of this peer have ended, and it refuses connections.
    Refused(u64),
    /// This peer, which is not a known member, has tried to connect.
    DialedBy(u64),
    /// A request for raft's state.
    Status(Box<dyn FnOnce(Status) + Send>),
    /// Stop when everything before this has been handled.
    Stop,
}

impl From<Input> for Mail {
    fn from(input: Input) -> Self {
        Mail::Input(input)
    }
}

impl Mail {
    /// The number and size of its entries, if it must keep its order with other entries.
    fn load(&self) -> Option<(usize, usize)> {
        use MessageType::{MsgApp, MsgProp, MsgSnap};
        match self {
            Mail::Input(Input::Propose { data, .. }) => Some((1, data.len())),
            Mail::Input(Input::Step(message)) if matches!(message.r#type(), MsgApp | MsgProp | MsgSnap) => {
                Some((message.entries.len(), message.entries.iter().map(|entry| entry.data().len()).sum()))
            }
            Mail::Input(Input::ConfChange(_)) | Mail::Stop => Some((0, 0)),
            // This must not overtake the dead leader's last appends, which would then look like a sign of
            // life.
            Mail::Refused(_) => Some((0, 0)),
            _ => None,
        }
    }

    /// The size of its entries, if it is an append from a leader.
    fn append_bytes(&self) -> Option<usize> {
        let is_append =
            matches!(self, Mail::Input(Input::Step(message)) if message.r#type() == MessageType::MsgApp);
        is_append.then(|| self.load().map_or(0, |(_, bytes)| bytes))
    }
}

/// Sends events to the raft loop.
#[derive(Clone)]
pub(crate) struct Inbox {
    sender: Sender<Mail>,
    pub(super) reads: Arc<PendingReads>,
    append_bytes: Arc<AtomicUsize>,
}

impl Inbox {
    /// Creates the channel.
    pub(crate) fn new() -> (Inbox, Rounds) {
        let (sender, receiver) = unbounded();
        let append_bytes = Arc::<AtomicUsize>::default();
        let reads = Arc::<PendingReads>::default();
        let inbox = Inbox { sender, reads: reads.clone(), append_bytes: append_bytes.clone() };
        (inbox, Rounds { receiver, reads, backlog: VecDeque::new(), append_bytes })
    }

    /// The number of queued events.
    pub(crate) fn len(&self) -> usize {
        self.sender.len()
    }

    /// The size of the queued entries from a leader.
    pub(crate) fn append_bytes(&self) -> usize {
        self.append_bytes.load(Ordering::Relaxed)
    }

    /// Queues a read, which fails if the loop has ended.
    pub(super) fn read(&self, read: Read) {
        if self.reads.add(read, Instant::now()) {
            self.send(Mail::Reads);
        }
    }

    /// Sends an event; `false` when the loop has ended.
    pub(crate) fn send(&self, mail: impl Into<Mail>) -> bool {
        let mail = mail.into();
        if let Some(bytes) = mail.append_bytes() {
            self.append_bytes.fetch_add(bytes, Ordering::Relaxed);
        }
        self.sender.send(mail).is_ok()
    }
}

/// Receives events for the raft loop.
pub(crate) struct Rounds {
    receiver: Receiver<Mail>,
    pub(super) reads: Arc<PendingReads>,
    /// Entries that did not fit into their round.
    backlog: VecDeque<Mail>,
    append_bytes: Arc<AtomicUsize>,
}

impl Drop for Rounds {
    fn drop(&mut self) {
        self.reads.close();
    }
}

impl Rounds {
    /// Waits for events until `deadline`, and appends those of the next round: events with entries up to the
    /// round's limits, and all other events.
    pub(crate) fn next(&mut self, deadline: Instant, round: &mut Vec<Mail>) {
        let mut entries = 0;
        let mut bytes = 0;
        let before = round.len();
        let mut fits = |load: Option<(usize, usize)>| {
            let fits = entries < ROUND_ENTRIES && bytes < ROUND_BYTES;
            let (more_entries, more_bytes) = load.unwrap_or_default();
            (entries, bytes) = (entries + more_entries, bytes + more_bytes);
            fits
        };
        let first = if self.backlog.is_empty() { self.receiver.recv_deadline(deadline).ok() } else { None };
        while self.backlog.front().is_some_and(|mail| fits(mail.load())) {
            round.extend(self.backlog.pop_front());
        }
        // Bounded, or senders could keep the round from ever starting.
        for mail in first.into_iter().chain(self.receiver.try_iter().take(self.receiver.len())) {
            match mail.load() {
                load @ Some(_) if !fits(load) => self.backlog.push_back(mail),
                _ => round.push(mail),
            }
        }
        self.append_bytes
            .fetch_sub(round[before..].iter().filter_map(Mail::append_bytes).sum(), Ordering::Relaxed);
        if self.backlog.is_empty() {
            self.backlog.shrink_to(0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use oxetcd_consensus::raftpb::Message;

    #[test]
    fn a_heartbeat_overtakes_proposals_which_keep_their_order() {
        const HEARTBEAT: u64 = 1000;
        let (inbox, mut rounds) = Inbox::new();
        let data = bytes::Bytes::from(vec![0; ROUND_BYTES / 2]);
        for id in 0..5 {
            inbox.send(Input::Propose { id, data: data.clone(), term: None });
        }
        inbox.send(Mail::Stop);
        let heartbeat = Message { r#type: Some(MessageType::MsgHeartbeat.into()), ..Message::default() };
        inbox.send(Input::Step(Box::new(heartbeat)));
        let mut next = || {
            let mut round = Vec::new();
            rounds.next(Instant::now(), &mut round);
            let id = |mail: &Mail| match mail {
                Mail::Input(Input::Propose { id, .. }) => Some(*id),
                Mail::Stop => None,
                _ => Some(HEARTBEAT),
            };
            round.iter().map(id).collect::<Vec<_>>()
        };
        assert_eq!(next(), [Some(0), Some(1), Some(HEARTBEAT)]);
        assert_eq!(next(), [Some(2), Some(3)]);
        assert_eq!(next(), [Some(4), None]);
    }
}
