//! Raft in one call: [`Member::open`] runs your [`Replicated`] state in a directory, and owns restarts,
//! snapshots and releasing the log. Restart with [`Member::reopen`]. You bring the [`Transport`] and the
//! time.
//!
//! Queue input with [`Member::propose`], [`Member::read`] and [`Member::step`]. Call [`Member::turn`] after
//! each batch of input, which then shares one sync, and no later than [`Member::deadline`]. The [crate's
//! front page](crate) has an example.
//!
//! A snapshot is built in memory during a turn, and travels as one message. If your state is too large for
//! that, host a [`Replica`] yourself, as this module does.
//!
//! # Restarting a member
//! Call [`Member::hand_over`] before a planned shutdown, which avoids waiting for an election timeout. Use
//! [`Member::reopen`] for every startup except the first.
//!
//! # Replacing a member
//! **Never give an empty directory, or an old copy of a directory, to an id that has run.** The member would
//! forget its votes and acknowledgements. It could then elect a second leader, or a leader that lacks
//! acknowledged commands. The member stops if the leader that got those acknowledgements reaches it first.
//! Otherwise, an initial member that was wiped looks exactly like a new one. Replace the member instead:
//!
//! 1. Call [`Member::add_learner`] with an id that was never used, on any member, and tell all transports its
//!    address.
//! 2. Start it with [`Member::join`], in an empty directory.
//! 3. [`Member::promote`] it. Repeat that after [`ChangeError::Lagging`] or [`ChangeError::TimedOut`].
//! 4. [`Member::remove`] the old id. If that member is lost for good, this step can come first.
//!
//! [`Member::take_change_results`] has the result of each step. All need a majority of the voters, and can be
//! repeated.

mod admission;
mod applier;
mod changes;
mod config;
mod error;
mod files;
mod handover;
mod initial_state;
mod membership;
mod messages;
mod note;
mod releases;
mod replicated;
mod round;
mod snapshot;
mod transfers;

use crate::{
    disk::Disk,
    driver::Transport,
    node::{Node, NodeConfig, Status},
    pb::raftpb::Message,
    replica::{Input, Replica, ReplicaConfig, ReplicaError, Start},
};
use admission::Admission;
use applier::Applier;
use changes::Changes;
use files::{Files, IfMissing};
use handover::Handovers;
use membership::Change;
use note::Note;
use releases::Releases;
use snapshot::Position;
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    hash::{BuildHasher, RandomState},
    path::Path,
    sync::Arc,
    time::Duration,
};
use transfers::Transfers;

#[cfg(unix)]
use crate::disk::OsDisk;
pub use applier::{Replies, Reply, RequestId};
pub use changes::ChangeResults;
pub use config::MemberConfig;
pub use error::{ChangeError, MemberError};
pub use membership::Membership;
pub use replicated::Replicated;

const MAX_COMMAND_BYTES: usize = 8 << 20;

/// One member of a cluster: see [the module](self). Dropping it releases its directory, and loses no
/// acknowledged command.
///
/// # Examples
/// A cluster of one member on a simulated disk, with the `Counter` from the example of [`Replicated`]:
/// ```
/// # use std::io;
/// # struct Counter(u64);
/// # impl oxetcd_consensus::Replicated for Counter {
/// #     type Output = u64;
/// #     fn apply(&mut self, _: &[u8]) -> io::Result<u64> { self.0 += 1; Ok(self.0) }
/// #     fn snapshot(&self) -> io::Result<Vec<u8>> { Ok(self.0.to_be_bytes().to_vec()) }
/// #     fn restore(&mut self, bytes: &[u8]) -> io::Result<()> {
/// #         self.0 = u64::from_be_bytes(bytes.try_into().map_err(io::Error::other)?);
/// #         Ok(())
/// #     }
/// # }
/// use oxetcd_consensus::{Member, MemberConfig, Reply, disk::MemDisk};
/// use std::{sync::Arc, time::Duration};
///
/// let disk = Arc::new(MemDisk::new());
/// let mut config = MemberConfig::new(1, [1]);
/// config.wal.segment_bytes = 4096; // The default is slow to allocate in memory.
/// let mut member = Member::open_on(disk.clone(), "/data", config.clone(), Counter(0))?;
/// let request = member.propose("increment")?;
/// assert_eq!(member.turn(Duration::ZERO, &mut ())?, [(request, Reply::Applied(1))]);
///
/// drop(member);
/// assert_eq!(Member::reopen_on(disk, "/data", config, Counter(0))?.state().0, 1);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct Member<S: Replicated> {
    config: MemberConfig,
    replica: Replica<u64>,
    files: Files,
    applier: Applier<S>,
    inbox: Vec<Input<u64>>,
    last_request: u64,
    /// The newest snapshot on disk. Its WAL record may still be pending, until the next round.
    snapshot: Position,
    /// The requests that wait for the cluster's initial state, by id.
    held: BTreeMap<u64, Input<u64>>,
    /// The initial state that this member has begun to propose.
    initial_state: Option<initial_state::Proposal>,
    handovers: Handovers,
    transfers: Transfers,
    releases: Releases,
    changes: Changes,
    admission: Admission,
    /// The notes to send in this round, each with its recipient.
    notes: Vec<(u64, Note)>,
    /// When this member next asks the voters whether it was removed. It asks if it does not vote, or to
    /// collect the remaining confirmations of its removal.
    ping_at: Duration,
    removal: Removal,
    is_stopped: bool,
}

impl<S: Replicated> Member<S> {
    /// Opens or creates the directory of an initial member, and applies the entries that its log shows to be
    /// committed. A member that has lost its directory [must not be opened again](self#replacing-a-member),
    /// so use [`Member::reopen`] after the first startup.
    ///
    /// In a new cluster, all members adopt the `state` of the first leader that replicates its own, and any
    /// initial member can be that leader. To begin with data that only one member has, make that member the
    /// only initial member. In an existing directory, the stored state replaces `state`.
    ///
    /// # Errors
    /// If the settings are invalid, or the directory is in use, damaged or another member's.
    #[cfg(unix)]
    pub fn open(dir: impl AsRef<Path>, config: MemberConfig, state: S) -> Result<Self, MemberError> {
        Member::open_on(Arc::new(OsDisk), absolute(dir.as_ref()), config, state)
    }

    /// As [`Member::open`], on another disk, such as a [`MemDisk`](crate::disk::MemDisk).
    ///
    /// # Errors
    /// As [`Member::open`].
    pub fn open_on(
        disk: Arc<dyn Disk>,
        dir: impl AsRef<Path>,
        config: MemberConfig,
        state: S,
    ) -> Result<Self, MemberError> {
        if !config.is_initial_member() {
            return Err(MemberError::InvalidConfig(
                "id must be one of members; others start with Member::join",
            ));
        }
        Member::start(disk, dir.as_ref(), config, state, IfMissing::Create)
    }

    /// As [`Member::open`], for a member that joins an existing cluster. `config.members` still lists the
    /// initial members, even if all of them have left. In a new directory the member waits for
    /// [`Member::add_learner`], and the leader's snapshot then replaces `state`.
    ///
    /// # Errors
    /// As [`Member::open`].
    #[cfg(unix)]
    pub fn join(dir: impl AsRef<Path>, config: MemberConfig, state: S) -> Result<Self, MemberError> {
        Member::join_on(Arc::new(OsDisk), absolute(dir.as_ref()), config, state)
    }

    /// As [`Member::join`], on another disk.
    ///
    /// # Errors
    /// As [`Member::open`].
    pub fn join_on(
        disk: Arc<dyn Disk>,
        dir: impl AsRef<Path>,
        config: MemberConfig,
        state: S,
    ) -> Result<Self, MemberError> {
        if config.is_initial_member() {
            return Err(MemberError::InvalidConfig(
                "a member joins under a new id, and members lists only the initial members",
            ));
        }
        Member::start(disk, dir.as_ref(), config, state, IfMissing::Create)
    }

    /// Opens the directory of an earlier [`Member::open`] or [`Member::join`], and never creates one. If its
    /// volume were not mounted, a sole initial member would otherwise bootstrap a second cluster, and
    /// acknowledge commands that the first cluster never gets.
    ///
    /// # Errors
    /// [`MemberError::NotFound`], or as [`Member::open`].
    #[cfg(unix)]
    pub fn reopen(dir: impl AsRef<Path>, config: MemberConfig, state: S) -> Result<Self, MemberError> {
        Member::reopen_on(Arc::new(OsDisk), absolute(dir.as_ref()), config, state)
    }

    /// As [`Member::reopen`], on another disk.
    ///
    /// # Errors
    /// As [`Member::reopen`].
    pub fn reopen_on(
        disk: Arc<dyn Disk>,
        dir: impl AsRef<Path>,
        config: MemberConfig,
        state: S,
    ) -> Result<Self, MemberError> {
        Member::start(disk, dir.as_ref(), config, state, IfMissing::Fail)
    }

    fn start(
        disk: Arc<dyn Disk>,
        dir: &Path,
        config: MemberConfig,
        state: S,
        if_missing: IfMissing,
    ) -> Result<Self, MemberError> {
        config.validate()?;
        let (files, log) = Files::open(disk, dir, &config, &state, if_missing)?;
        let snapshot = Position { term: log.snapshot_term, index: log.snapshot_index };
        let run = RandomState::new().hash_one(config.id);
        let mut applier = Applier::new(state, run);
        // Only a member that has yet to join has no snapshot. A damaged file fails the startup: older
        // snapshots, and the log that continues them, are purged.
        if snapshot.index > 0 {
            applier.restore(&files.load(snapshot)?)?;
        }
        let node = NodeConfig { election_seed: config.election_seed, ..NodeConfig::new(config.id) };
        let replica = ReplicaConfig {
            tick: config.heartbeat,
            // A new directory may be one that was wiped, so every startup defers its votes for a few ticks.
            // A leader's heartbeat can then reveal the loss first.
            start: Start::Joining,
            // The first election after startup waits for a full election timeout.
            early_election: None,
            read_timeout: config.timeout,
            // Halved, so that the ids cannot overflow. They begin at a random number, so that a late response
            // to an earlier run's read cannot confirm a read of this run.
            first_read_id: run / 2,
            // `snapshot_if_due` decides which entries stay.
            catchup_entries: 0,
        };
        let mut member = Member {
            replica: Replica::new(Node::new(&node, log).map_err(ReplicaError::from)?, replica),
            applier,
            inbox: Vec::new(),
            last_request: 0,
            held: BTreeMap::new(),
            initial_state: None,
            handovers: Handovers::default(),
            transfers: Transfers::default(),
            // A directory of format 1 was created by an earlier release, whose clusters agree on no initial
            // state through the log. Requests must not wait for one then, or they would all time out.
            releases: Releases::new(&config.members, !files.began_in_format_1()),
            changes: Changes::default(),
            admission: Admission::default(),
            notes: Vec::new(),
            ping_at: config.heartbeat,
            removal: Removal::default(),
            is_stopped: false,
            config,
            files,
            snapshot,
        };
        // The first turn replays the log, and needs no transport. Only a sole voter sends anything before its
        // first tick, and raft repeats those messages.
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

    /// Queues the addition of a member that gets the log, but does not vote. `id` must never have been used
    /// in this cluster.
    pub fn add_learner(&mut self, id: u64) -> RequestId {
        self.change(Change::AddLearner(id))
    }

    /// Queues the promotion of a learner to a voter. It waits, up to the timeout, until the learner has
    /// caught up. Repeat it after [`ChangeError::Lagging`], and after [`ChangeError::TimedOut`]: the leader
    /// takes ten heartbeats to report a lag.
    pub fn promote(&mut self, id: u64) -> RequestId {
        self.change(Change::Promote(id))
    }

    /// Queues the removal of a voter or a learner, which may be this member or the leader. If the removed
    /// member is running, keep it running until its turn fails with [`MemberError::Removed`], because its
    /// vote may be needed until then. That error requires a confirmation from every remaining voter, so a
    /// voter that is down must first return or be removed too.
    pub fn remove(&mut self, id: u64) -> RequestId {
        self.change(Change::Remove(id))
    }

    fn change(&mut self, change: Change) -> RequestId {
        let id = self.read();
        self.changes.add(id, change);
        id
    }

    /// Queues a transfer of the leadership to a voter that is up and has caught up. Keep turning until
    /// [`Member::take_change_results`] has the result: after a success, stopping this member causes no
    /// election. It succeeds at once on a member that does not lead, and fails with
    /// [`ChangeError::NoSuccessor`].
    pub fn hand_over(&mut self) -> RequestId {
        self.last_request += 1;
        let id = RequestId(self.last_request);
        self.handovers.add(id);
        id
    }

    /// Takes the results of [`Member::add_learner`], [`Member::promote`], [`Member::remove`] and
    /// [`Member::hand_over`], which get no [`Reply`]. Call it after a turn. Membership changes are tried in
    /// order, each gets one result, and one that is already in effect succeeds.
    pub fn take_change_results(&mut self) -> ChangeResults {
        std::mem::take(&mut self.changes.results)
    }

    /// Queues a peer's message. An invalid one is logged and ignored. Deliver each at most once: a forwarded
    /// command that arrives twice is applied twice.
    pub fn step(&mut self, message: Message) {
        self.inbox.push(Input::Step(Box::new(message)));
    }

    /// Performs all pending work, and blocks on the disk for it. `now` is the time since the opening, by a
    /// monotonic clock.
    ///
    /// # Errors
    /// When the disk or the state fails, the log contradicts the leader's, or this member was removed. All
    /// later turns fail too.
    pub fn turn(
        &mut self,
        now: Duration,
        transport: &mut dyn Transport,
    ) -> Result<Replies<S::Output>, MemberError> {
        if self.removal.is_known_to_all() {
            return Err(MemberError::Removed);
        }
        // The flag stays set after an error or a panic, which leave work half done. The replica would take
        // the failed write for finished, and send the votes and acknowledgements that depend on it.
        if std::mem::replace(&mut self.is_stopped, true) {
            return Err(MemberError::Stopped);
        }
        // A round can produce input for the next one, such as a saved snapshot or a note to this member
        // itself.
        let mut replies = self.round(now, transport)?;
        while !self.inbox.is_empty() || self.replica.node().has_ready() {
            replies.extend(self.round(now, transport)?);
        }
        if self.removal.is_committed() {
            self.changes.end_by_removal(self.config.id);
        }
        self.is_stopped = false;
        Ok(replies)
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

    /// The membership as applied here. Without a [`Member::read`] it may be stale, and before a member has
    /// joined it is empty.
    pub fn membership(&self) -> &Membership {
        &self.applier.members
    }
}

/// Resolves `dir` now, because later snapshots and segments are created by path, and the working directory
/// may change.
#[cfg(unix)]
fn absolute(dir: &Path) -> std::path::PathBuf {
    std::path::absolute(dir).unwrap_or_else(|_| dir.to_owned())
}

impl<S: Replicated> fmt::Debug for Member<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Member").field("status", &self.status()).finish_non_exhaustive()
    }
}

// Decides when a removed member may stop.
//
// A voter that has not applied the removal still counts the removed member, and may need its vote. So the
// removed member runs until every remaining voter has confirmed the removal. A majority is not enough: if
// the leader is lost, the voter that has not confirmed may have the longest log, and so be the only one that
// can win an election.

/// What this member has heard of its own removal since it was opened. It is not stored, because voters
/// confirm again whenever the removed member contacts them.
#[derive(Default)]
struct Removal {
    /// The remaining voters according to the last confirmation. This member's own log may not name them.
    voters: BTreeSet<u64>,
    confirmed_by: BTreeSet<u64>,
}

impl Removal {
    fn confirm(&mut self, from: u64, voters: BTreeSet<u64>) {
        self.confirmed_by.insert(from);
        self.voters = voters;
    }

    /// Whether any voter has confirmed the removal. A voter confirms only a removal that it has applied. It
    /// has synced the commit index or the snapshot before that, so it still knows of the removal after a
    /// crash. A confirmation always names at least its sender.
    fn is_committed(&self) -> bool {
        !self.voters.is_empty()
    }

    /// Whether every remaining voter has confirmed the removal, so that this member may stop.
    fn is_known_to_all(&self) -> bool {
        self.is_committed() && self.voters.is_subset(&self.confirmed_by)
    }
}
