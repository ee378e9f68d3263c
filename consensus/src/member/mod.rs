//! Raft in one call: [`Member::open`] runs your [`Replicated`] state in a directory, and owns restarts, snapshots and
//! releasing the log. You bring the [`Transport`] and the time.
//!
//! Queue input with [`Member::propose`], [`Member::read`] and [`Member::step`]. Call [`Member::turn`] after each batch of it,
//! which then shares one sync, and at the latest at [`Member::deadline`]. The [crate's front page](crate) has an example.
//!
//! The membership is fixed, and a snapshot is one message that is built in memory. For more, host a [`Replica`] yourself, as
//! this module does. Never give an empty directory to a member that has run: it would forget its votes and acknowledgements.

mod applier;
mod config;
mod error;
mod files;
mod replicated;

use std::collections::BTreeMap;
use std::fmt;
use std::hash::{BuildHasher, RandomState};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use applier::Applier;
pub use applier::{Replies, Reply, RequestId};
pub use config::MemberConfig;
pub use error::MemberError;
use files::{Files, Position, snapshot_of};
pub use replicated::Replicated;

use crate::disk::{Disk, OsDisk};
use crate::driver::Transport;
use crate::node::{Node, NodeConfig, Status};
use crate::pb::raftpb::{Message, MessageType};
use crate::replica::order::snapshot_record;
use crate::replica::{Event, Input, Replica, ReplicaConfig, ReplicaError, Start, Work};

const MAX_COMMAND_BYTES: usize = 8 << 20;

/// One member of a cluster: see [the module](self). Dropping it releases its directory, and loses no acknowledged command.
pub struct Member<S: Replicated> {
    config: MemberConfig,
    replica: Replica<u64>,
    files: Files,
    applier: Applier<S>,
    inbox: Vec<Input<u64>>,
    last_request: u64,
    /// The newest snapshot on disk.
    snapshot: Position,
    /// When a snapshot was sent, by recipient.
    transfers: BTreeMap<u64, Duration>,
    is_stopped: bool,
}

impl<S: Replicated> Member<S> {
    /// Opens or creates `dir`, and applies what its log knows to be committed. `state` is the initial state, the same on all
    /// members; in an existing directory, the stored one replaces it.
    ///
    /// # Errors
    /// If the settings are invalid, or the directory is in use, damaged or another member's.
    pub fn open(dir: impl AsRef<Path>, config: MemberConfig, state: S) -> Result<Self, MemberError> {
        // Later snapshots and segments are created by path, maybe after the working directory has changed.
        let dir = std::path::absolute(&dir).unwrap_or_else(|_| dir.as_ref().to_owned());
        Member::open_on(Arc::new(OsDisk), dir, config, state)
    }

    /// As [`Member::open`], on another disk, such as a [`MemDisk`](crate::disk::MemDisk).
    ///
    /// # Errors
    /// As [`Member::open`].
    pub fn open_on(
        disk: Arc<dyn Disk>,
        dir: impl AsRef<Path>,
        config: MemberConfig,
        mut state: S,
    ) -> Result<Self, MemberError> {
        config.validate()?;
        let (files, log) = Files::open(disk, dir.as_ref(), &config, &mut state)?;
        let snapshot = Position { term: log.snapshot_term, index: log.snapshot_index };
        let run = RandomState::new().hash_one(config.id);
        let node = NodeConfig { election_seed: config.election_seed, ..NodeConfig::new(config.id) };
        let replica = ReplicaConfig {
            tick: config.heartbeat,
            // A new directory may be a wiped one, so every start listens for a leader before it votes.
            start: Start::Joining,
            early_election: None,
            read_timeout: config.timeout,
            // Halved, so that the ids cannot overflow.
            first_read_id: run / 2,
            // `take_snapshot` decides which entries stay.
            catchup_entries: 0,
        };
        let mut member = Member {
            replica: Replica::new(Node::new(&node, log).map_err(ReplicaError::from)?, replica),
            applier: Applier::new(state, snapshot, run),
            inbox: Vec::new(),
            last_request: 0,
            transfers: BTreeMap::new(),
            is_stopped: false,
            config,
            files,
            snapshot,
        };
        // Before its first tick a member has nothing to send.
        member.turn(Duration::ZERO, &mut ())?;
        Ok(member)
    }

    /// Queues a command, on any member. It waits while there is no leader, and is never repeated.
    ///
    /// # Errors
    /// [`MemberError::TooLarge`] above 8 MiB.
    pub fn propose(&mut self, command: impl AsRef<[u8]>) -> Result<RequestId, MemberError> {
        let command = command.as_ref();
        if command.len() > MAX_COMMAND_BYTES {
            return Err(MemberError::TooLarge(command.len()));
        }
        self.last_request += 1;
        let id = self.last_request;
        self.inbox.push(Input::Propose { id, data: self.applier.encode(id, command), term: None });
        Ok(RequestId(id))
    }

    /// Queues a linearizable read. On its [`Reply::Readable`], read [`Member::state`].
    pub fn read(&mut self) -> RequestId {
        self.last_request += 1;
        self.inbox.push(Input::Read(self.last_request));
        RequestId(self.last_request)
    }

    /// Queues a peer's message. An invalid one is logged and ignored. Deliver each at most once: a forwarded command that
    /// arrives twice is applied twice.
    pub fn step(&mut self, message: Message) {
        if self.config.members.contains(&message.from()) {
            self.inbox.push(Input::Step(Box::new(message)));
        } else {
            tracing::warn!(from = message.from(), "ignored a message from an unknown member");
        }
    }

    /// Performs all pending work, and blocks on the disk for it. `now` is the time since the opening, by a monotonic clock.
    ///
    /// # Errors
    /// When the disk or the state fails, or the log contradicts the leader's. All later turns fail too.
    pub fn turn(
        &mut self,
        now: Duration,
        transport: &mut dyn Transport,
    ) -> Result<Replies<S::Output>, MemberError> {
        // The flag stays set after an error or a panic, which leave work half done.
        if std::mem::replace(&mut self.is_stopped, true) {
            return Err(MemberError::Stopped);
        }
        self.expire_transfers(now);
        self.round(now, transport)?;
        while !self.inbox.is_empty() {
            self.round(now, transport)?;
        }
        self.is_stopped = false;
        Ok(self.applier.take_replies(now))
    }

    /// When the next turn is due even without input, as a time since the opening.
    pub fn deadline(&self) -> Duration {
        self.replica.deadline()
    }

    /// The state as applied here. Without a [`Member::read`] it may be stale.
    pub fn state(&self) -> &S {
        &self.applier.state
    }

    /// The leader, the term and the progress of the log.
    pub fn status(&self) -> Status {
        self.replica.node().status()
    }

    /// One round of the replica. It may queue input for another.
    fn round(&mut self, now: Duration, transport: &mut dyn Transport) -> Result<(), MemberError> {
        for input in self.inbox.drain(..) {
            if let Input::Propose { id, .. } | Input::Read(id) = input {
                self.applier.wait_for(id, now.saturating_add(self.config.timeout));
            }
            self.replica.input(input, now, &self.applier)?;
        }
        while let Some(work) = self.replica.work(now, &self.applier)? {
            self.carry_out(work, now, transport)?;
        }
        let entries = self.applier.applied.index - self.snapshot.index;
        if entries >= self.config.snapshot_entries || self.applier.applied_bytes >= self.config.snapshot_bytes
        {
            self.take_snapshot()?;
        }
        Ok(())
    }

    fn carry_out(
        &mut self,
        work: Work<u64>,
        now: Duration,
        transport: &mut dyn Transport,
    ) -> Result<(), MemberError> {
        match work {
            Work::Send(messages) => {
                let snapshots = messages.iter().filter(|message| message.r#type() == MessageType::MsgSnap);
                self.transfers.extend(snapshots.map(|message| (message.to(), now)));
                transport.send(messages);
            }
            Work::SaveSnapshot(snapshot) => self.files.snaps.save(&snapshot)?,
            Work::RecordSnapshot(record) => self.files.wal.save_snapshot(&record)?,
            Work::Append { entries, hard_state, sync } => {
                self.files.wal.append(&entries, hard_state.as_ref(), sync)?;
            }
            Work::ReleaseLog(index) => self.files.release(index)?,
            Work::Restore(snapshot) => {
                self.applier.restore(&snapshot)?;
                self.snapshot = self.applier.applied;
            }
            Work::Apply(entries) => entries.iter().try_for_each(|entry| self.applier.apply(entry))?,
            Work::ChangeMembers(entry) => return Err(MemberError::ForeignEntry(entry.index())),
            Work::OfferSnapshot => {
                let snapshot = self.files.snaps.load(self.snapshot.term, self.snapshot.index)?;
                self.inbox.push(Input::OfferSnapshot(Box::new(snapshot)));
            }
            Work::ServeReads { index, reads } => self.applier.confirm_reads(reads, index),
            Work::Report(Event::Ignored(kind, error)) => tracing::warn!(?kind, %error, "ignored a message"),
            // Applying is synchronous, and requests fail by their own deadlines.
            Work::AwaitApplied(_) | Work::FailReads(_) | Work::FailProposal(_) | Work::Report(_) => {}
        }
        Ok(())
    }

    /// Saves a snapshot of the state. The entries since the previous snapshot stay in memory, so that a slightly
    /// lagging follower needs no snapshot transfer. The snapshot is offered to raft at once: under load, one offered
    /// only on request could be outdated by the next heartbeat, every time.
    fn take_snapshot(&mut self) -> Result<(), MemberError> {
        let snapshot = snapshot_of(&self.applier.state, self.applier.applied, &self.config)?;
        self.files.snaps.save(&snapshot)?;
        let previous = std::mem::replace(&mut self.snapshot, self.applier.applied);
        self.applier.applied_bytes = 0;
        self.inbox.extend([
            Input::SnapshotSaved(snapshot_record(&snapshot)),
            Input::Applied(previous.index),
            Input::OfferSnapshot(Box::new(snapshot)),
        ]);
        Ok(())
    }

    /// Ends overdue transfers: a transport reports no loss, and raft would wait forever. Each counts as arrived, so that
    /// raft probes the follower before it sends another snapshot.
    fn expire_transfers(&mut self, now: Duration) {
        self.transfers.retain(|&id, sent| {
            let is_overdue = now.saturating_sub(*sent) >= self.config.timeout;
            self.inbox.extend(is_overdue.then_some(Input::SnapshotSent { id, arrived: true }));
            !is_overdue
        });
    }
}

impl<S: Replicated> fmt::Debug for Member<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Member").field("status", &self.status()).finish_non_exhaustive()
    }
}
