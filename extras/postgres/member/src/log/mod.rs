//! The log, stored in an external database.
//!
//! [`DatastoreLog`] passes each call to the [`LogLoop`], the thread that owns the protocol's replica and its
//! connections.

mod calls;
mod forced;
mod halt;
mod log_loop;
mod membership;
mod pace;
mod peer_host;
mod registrations;

pub(crate) use calls::Calls;
pub(crate) use forced::RecordingFlag;
pub(crate) use log_loop::LogLoop;
pub(crate) use membership::{Membership, reader_id};
pub(crate) use peer_host::DatastoreHost;

use bytes::Bytes;
use oxetcd_datastore::{Entry, Message, SessionIds};
use oxetcd_machine::{MemberChange, MemberId};
use oxetcd_node::{
    FatalError,
    log::{CheckpointTime, Log, Read, Replication, Sink, Stopped},
};
use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};
use tokio::sync::{mpsc, oneshot};

/// An event for the log loop.
enum Mail {
    Propose {
        id: u64,
        entry: Entry,
        term: Option<u64>,
    },
    Read(Read),
    Step {
        from: u64,
        sessions: SessionIds,
        message: Message,
    },
    Undelivered(Message),
    Transfer(MemberId),
    Replication(oneshot::Sender<Replication>),
    /// The engine cannot continue.
    Fail(FatalError),
    Stop,
}

/// The sending end of the log loop's channel.
#[derive(Clone)]
pub(crate) struct Mailbox {
    sender: mpsc::UnboundedSender<Mail>,
    len: Arc<AtomicUsize>,
}

/// The receiving end of the log loop's channel.
pub(crate) struct Inbox {
    receiver: mpsc::UnboundedReceiver<Mail>,
    len: Arc<AtomicUsize>,
}

impl Mailbox {
    pub(crate) fn new() -> (Mailbox, Inbox) {
        let (sender, receiver) = mpsc::unbounded_channel();
        let len = Arc::<AtomicUsize>::default();
        (Mailbox { sender, len: len.clone() }, Inbox { receiver, len })
    }

    fn send(&self, mail: Mail) -> Result<(), Stopped> {
        self.len.fetch_add(1, Ordering::Relaxed);
        self.sender.send(mail).map_err(|_| Stopped)
    }

    /// Stops the member, unless it is stopping already.
    pub(crate) fn fail(&self, error: FatalError) {
        let _ = self.send(Mail::Fail(error));
    }
}

impl Inbox {
    /// Waits for events, and appends them to `mail`. Cancel safe.
    async fn receive(&mut self, mail: &mut Vec<Mail>) {
        match self.receiver.recv_many(mail, 4096).await {
            0 => mail.push(Mail::Stop),
            count => _ = self.len.fetch_sub(count, Ordering::Relaxed),
        }
    }

    /// Drops all events, until the member is told to stop.
    async fn discard_until_stop(mut self) {
        let mut mail = Vec::new();
        while !mail.drain(..).any(|mail| matches!(mail, Mail::Stop)) {
            self.receive(&mut mail).await;
        }
    }
}

/// The [`Log`] of a member on an external database.
pub(crate) struct DatastoreLog {
    pub(crate) mailbox: Mailbox,
    pub(crate) max_learners: usize,
}

impl Log for DatastoreLog {
    fn propose(&self, id: u64, data: Bytes, term: Option<u64>) -> Result<(), Stopped> {
        self.mailbox.send(Mail::Propose { id, entry: Entry::Data(data), term })
    }

    fn propose_change(&self, id: u64, change: MemberChange) -> Result<(), Stopped> {
        self.mailbox.send(Mail::Propose {
            id,
            entry: membership::encode(id, change, self.max_learners),
            term: None,
        })
    }

    fn read(&self, read: Read) {
        let _ = self.mailbox.send(Mail::Read(read));
    }

    fn transfer_leadership(&self, to: MemberId) {
        let _ = self.mailbox.send(Mail::Transfer(to));
    }

    fn replication(&self) -> oneshot::Receiver<Replication> {
        let (sender, receiver) = oneshot::channel();
        let _ = self.mailbox.send(Mail::Replication(sender));
        receiver
    }

    fn queue_len(&self) -> usize {
        self.mailbox.len.load(Ordering::Relaxed)
    }

    /// Does nothing: the log loop reads the applied index from the log client.
    fn applied(&self, _: u64) {}

    /// Does nothing: the engine trims the log after it has flushed.
    fn checkpoint(&self, _: &dyn Sink, _: u64, _: CheckpointTime) -> Result<(), FatalError> {
        Ok(())
    }

    fn stop(&self) {
        let _ = self.mailbox.send(Mail::Stop);
    }
}
