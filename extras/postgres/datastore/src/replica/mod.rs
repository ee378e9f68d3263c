//! One member's part in the protocol of the log on a database. It has no thread, clock or socket.
//!
//! The members keep their log in a shared database, whose conditional writes replace raft's votes and
//! quorums. `docs/design/datastore-log.md` explains the protocol. It uses these terms:
//!
//! * The *head* is the one row that every write updates. It holds the term, the leader, the end of the log
//!   and the beat.
//! * The *beat* is a counter that every write raises. It shows that the leader is alive.
//! * A *claim* is a write that starts the next term, on the condition that the term and the beat are
//!   unchanged.
//! * A write is *confirmed* when the database has acknowledged its commit, which includes the synchronous
//!   standbys.
//! * A *session* identifies one run of a member's process.
//!
//! ```text
//!             its claim of the next term is confirmed
//!   follower ─────────────────────────────────────────> leader
//!            <─────────────────────────────────────────
//!             it resigns, sees a later term, has an append refused, or comes out of a stall
//! ```
//!
//! Inputs update the state, and [`Replica::poll`] starts whatever work is due as a result. Calls to the
//! database run in two [`Lane`]s, so that a slow commit does not delay a read. A lane remembers what the
//! member knew when its call began. The response is checked against that earlier knowledge, because it need
//! not show the commits that were confirmed while the call was in flight.
//!
//! Each module adds one concern to [`Replica`]:
//!
//! | Module | Decides |
//! |---|---|
//! | `leading` | what the leader writes next, and how it proves that it still leads |
//! | `following` | who the leader is, and when to claim a term |
//! | `delivery` | which rows are durable, and may go to the state machine |
//! | `proposals`, `reads` | how long requests wait, and where they go |
//! | this one, with `Pace` | how long a write may take before the database counts as down |
//! | `recovery` | whether a server is merely stale, or the database has lost commits |
//! | `registrations`, `attachment` | whose messages count, and when a leader gives way to a better connected member |

mod attachment;
mod delivery;
mod following;
mod interface;
mod leading;
mod proposals;
mod reads;
mod recovery;
mod registrations;

pub use interface::{Call, Config, FollowerStatus, Lane, Output, Response, Stop};
pub use recovery::Recovery;

use crate::{Entry, Evidence, Message, Position};
use attachment::Attachment;
use delivery::Delivery;
use following::Following;
use leading::{Leading, Successor};
use proposals::Proposals;
use reads::{Reader, Reads};
use recovery::Recovering;
use registrations::Registrations;
use std::time::Duration;

/// The polling interval while delivery waits for the state machine, whose progress does not wake the host.
const BACKLOG_POLL_INTERVAL: Duration = Duration::from_millis(2);

/// The protocol state of one member. `R` is the handle of a pending read, which is dropped if the read times
/// out.
///
/// The host passes any number of inputs, then calls [`Replica::poll`] and carries out its outputs. It also
/// polls at [`Replica::deadline`]. `now` is the time since the replica was made, by a monotonic clock.
pub struct Replica<R> {
    config: Config,
    election_timeout: Duration,
    /// The time of the current input or poll.
    now: Duration,
    /// The highest term whose claim the database has confirmed.
    term: u64,
    members: Vec<u64>,
    can_lead: bool,
    /// Present while this member holds `term`.
    leading: Option<Leading>,
    following: Following,
    delivery: Delivery,
    proposals: Proposals,
    reads: Reads<R>,
    registrations: Registrations,
    attachment: Attachment,
    pace: Pace,
    recovering: Recovering,
    read_lane: LaneState<ReadCall>,
    write_lane: LaneState<WriteCall>,
    /// The leader and term of the last [`Output::Leader`].
    reported: Leadership,
    /// Whether an [`Output::Stop`] was emitted.
    is_stopped: bool,
    outputs: Vec<Output<R>>,
}

/// A term, and its leader if one is known to be serving.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Leadership {
    leader: Option<u64>,
    term: u64,
}

/// The state of a [`Lane`].
struct LaneState<C> {
    /// The call in flight.
    call: Option<C>,
    /// The number of consecutive calls that have failed.
    failures: u32,
    /// The end of the pause before the next call.
    retry_at: Duration,
}

impl<C> LaneState<C> {
    const FREE: Self = LaneState { call: None, failures: 0, retry_at: Duration::ZERO };

    fn is_free(&self, now: Duration) -> bool {
        self.call.is_none() && now >= self.retry_at
    }

    /// Ends the call. The first failure is retried at once: an idle connection may just have been closed.
    fn finish(&mut self, has_failed: bool, retry_at: Duration) -> Option<C> {
        self.failures = if has_failed { self.failures.saturating_add(1) } else { 0 };
        if self.failures > 1 {
            self.retry_at = retry_at;
        }
        self.call.take()
    }
}

/// A call in the read lane, with the context that its response needs.
enum ReadCall {
    Head {
        /// The commits that were confirmed when the call began.
        evidence: Evidence,
        /// The linearizable reads that wait for the call, on a leader.
        round: Option<reads::Round>,
    },
    Log {
        /// The index after which the page begins.
        after: u64,
        /// The position that the call reads up to; `None` if it reads rows that are only visible.
        confirmed: Option<Position>,
    },
    /// A [`Recovery::Verify`].
    Verify,
}

/// A call in the write lane, with the context that its response needs.
enum WriteCall {
    /// Holds the commits that were confirmed when the call began.
    Claim(Evidence),
    Append {
        began: Duration,
    },
    Resign(Successor),
}

/// Converts a member id or session from a public or wire field, where 0 stands for none.
fn optional_id(id: u64) -> Option<u64> {
    (id != 0).then_some(id)
}

impl<R> Replica<R> {
    /// A follower that knows no leader yet.
    pub fn new(config: Config) -> Self {
        Replica {
            election_timeout: Duration::from_millis(config.member.timeout_ms),
            now: Duration::ZERO,
            term: 0,
            members: Vec::new(),
            can_lead: true,
            leading: None,
            following: Following::default(),
            delivery: Delivery::new(config.applied),
            proposals: Proposals::default(),
            reads: Reads::new(config.seed),
            registrations: Registrations::default(),
            attachment: Attachment::default(),
            pace: Pace::default(),
            recovering: Recovering::default(),
            read_lane: LaneState::FREE,
            write_lane: LaneState::FREE,
            reported: Leadership { leader: None, term: 0 },
            is_stopped: false,
            outputs: Vec::new(),
            config,
        }
    }

    /// A replica that takes part in failovers. Besides its outputs, the host carries out
    /// [`Replica::take_recovery`], passes it the [registrations](Replica::set_registrations), and adds
    /// [session ids](Replica::sessions) to its messages. `session` is not 0.
    pub fn with_session(config: Config, session: u64) -> Self {
        let mut replica = Replica::new(config);
        replica.registrations.own_session = optional_id(session);
        replica
    }

    /// Proposes `entry`, which is committed at most once. If `term` is given, the entry is committed only if
    /// this member leads in that term.
    pub fn propose(&mut self, now: Duration, id: u64, entry: Entry, term: Option<u64>) {
        self.now = now;
        self.queue_own(id, entry, term);
    }

    /// Starts a linearizable read.
    pub fn read(&mut self, now: Duration, reader: R) {
        self.reads.push(Reader::Local(reader), now + self.config.request_timeout);
    }

    /// Handles a message from member `from`.
    pub fn step(&mut self, now: Duration, from: u64, message: Message) {
        self.now = now;
        match message {
            Message::Commit(commit) => self.on_commit(from, commit),
            Message::Ack { term, offset, index } => self.on_ack(from, term, offset, index),
            Message::Propose { term, ttl_ms, entries } => {
                // The sender believes that this member leads `term`. If that is wrong, the proposals may go
                // on only to the leader of a later term, so that they cannot circle.
                self.queue_forwarded(term.saturating_add(1), ttl_ms, entries)
            }
            Message::ReadIndex { id } => {
                self.reads.push(Reader::Remote { from, id }, now + self.config.request_timeout)
            }
            Message::ReadAt { id, index } => self.on_read_at(id, index),
            Message::Handover => self.following.take_over(),
        }
    }

    /// Takes back a message that was certainly not sent. Proposals wait until a leader is heard again.
    pub fn undelivered(&mut self, now: Duration, message: Message) {
        self.now = now;
        if let Message::Propose { term, ttl_ms, entries } = message {
            self.following.is_unreachable = true;
            self.queue_undelivered(term, ttl_ms, entries);
        }
    }

    /// Takes the result of an [`Output::Call`].
    pub fn completed(&mut self, now: Duration, response: Response) {
        self.now = now;
        let has_failed = matches!(response, Response::Failed(_));
        let retry_at = now + self.config.heartbeat;
        match response.lane() {
            Lane::Read => {
                let call = self.read_lane.finish(has_failed, retry_at);
                self.on_read_response(call, response);
            }
            Lane::Write => {
                let call = self.write_lane.finish(has_failed, retry_at);
                self.on_write_response(call, response);
            }
        }
    }

    fn on_read_response(&mut self, call: Option<ReadCall>, response: Response) {
        match (call, response) {
            (Some(ReadCall::Head { evidence, round }), Response::Head(head)) => {
                self.on_head(evidence, round, head)
            }
            (Some(ReadCall::Log { after, confirmed }), Response::Read(batches)) => {
                self.on_page(after, confirmed, batches)
            }
            _ => self.on_read_failed(),
        }
    }

    fn on_write_response(&mut self, call: Option<WriteCall>, response: Response) {
        let Some(call) = call else { return };
        match (call, response) {
            (WriteCall::Claim(evidence), Response::Claim(Some(head))) => self.on_claimed(evidence, head),
            // The claim was refused, or its outcome is unknown. The next claim needs the current term and
            // beat.
            (WriteCall::Claim(_), _) => self.following.needs_head = true,
            (WriteCall::Append { began }, Response::Append(Some(beat))) => self.on_appended(began, beat),
            // The append was refused: the head is no longer as this leader left it.
            (WriteCall::Append { .. }, Response::Append(None)) => self.step_down(),
            (WriteCall::Append { .. }, _) => self.on_append_failed(),
            // Even a failed resignation may have committed. The successor reads the head to find out.
            (WriteCall::Resign(Successor::Member(id)), _) => self.send(id, Message::Handover),
            (WriteCall::Resign(Successor::Any), _) => {}
        }
    }

    /// Sets the ids of all members, and whether this member may lead. A leader resigns if `can_lead` is
    /// false.
    pub fn set_members(&mut self, members: Vec<u64>, can_lead: bool) {
        self.members = members;
        self.can_lead = can_lead;
        self.update_followers();
    }

    /// Reports that the state machine has applied `index`. Delivery pauses while the backlog of unapplied
    /// entries is full.
    pub fn applied(&mut self, index: u64) {
        self.delivery.applied(index);
    }

    /// Whether this member holds a term, or has a write in flight. A member that shuts down polls until this
    /// is false.
    pub fn is_writing(&self) -> bool {
        !self.is_stopped && (self.leading.is_some() || self.write_lane.call.is_some())
    }

    /// Starts all work that is due. `is_awaited` says whether a client still waits for a proposal.
    pub fn poll(&mut self, now: Duration, is_awaited: &dyn Fn(u64) -> bool) -> Vec<Output<R>> {
        self.now = now;
        if !self.is_stopped {
            self.reads.expire(now);
            self.expire_proposals();
            self.recover();
            self.catch_up();
            self.lead(is_awaited);
            if self.leading.is_none() && !self.is_in_doubt() {
                self.follow(is_awaited);
            }
            self.report_leader();
        }
        self.delivery.check_invariants();
        std::mem::take(&mut self.outputs)
    }

    /// When to poll next if nothing happens.
    pub fn deadline(&self) -> Duration {
        let interval = if self.delivery.is_full() { BACKLOG_POLL_INTERVAL } else { self.config.heartbeat };
        let next_poll = self.now + interval;
        match &self.leading {
            // A leader that is not serving leaves its heartbeat overdue, which must not make the host spin.
            Some(leading) if leading.next_heartbeat() > self.now => next_poll.min(leading.next_heartbeat()),
            _ => next_poll,
        }
    }

    /// Whether this member leads, and [is serving](Leading::is_serving).
    fn is_serving_leader(&self) -> bool {
        self.leading.as_ref().is_some_and(Leading::is_serving)
    }

    /// The leader that is known to be serving, which may be this member.
    fn serving_leader(&self) -> Option<u64> {
        match &self.leading {
            Some(leading) => leading.is_serving().then_some(self.config.member.id),
            None => self.heard_leader(),
        }
    }

    /// Emits an [`Output::Leader`] if the leader or the term has changed.
    fn report_leader(&mut self) {
        let current = Leadership { leader: self.serving_leader(), term: self.term };
        if current != self.reported {
            debug_assert!(current.term >= self.reported.term, "the reported term never falls");
            self.reported = current;
            self.emit(Output::Leader { id: current.leader.unwrap_or(0), term: current.term });
        }
    }

    /// Starts a read of the head. The read lane must have no call in flight.
    fn read_head(&mut self, round: Option<reads::Round>) {
        debug_assert!(self.read_lane.call.is_none(), "only one read is in flight");
        self.read_lane.call = Some(ReadCall::Head { evidence: self.evidence(), round });
        self.emit(Output::Call(Call::Head));
    }

    /// Queues `output` for the host. Outputs after an [`Output::Stop`] are dropped, so callers need not check
    /// for one.
    fn emit(&mut self, output: Output<R>) {
        if !self.is_stopped {
            self.is_stopped = matches!(output, Output::Stop(_));
            self.outputs.push(output);
        }
    }

    fn send(&mut self, to: u64, message: Message) {
        self.emit(Output::Send(to, message));
    }
}

// Tells a slow database from one that is down.
//
// An election does not help if the database's commits take about an election timeout. It only adds more
// commits, and every new leader would stall in turn. So the timeouts grow with the time that commits take.
// Each member measures that time when it renews its registration, which is its row in the database.
//
// * A leader waits longer only after two slow renewals, because a real outage must still end its term.
// * A follower delays its claim after one slow renewal, because even a refused claim locks the head for one
//   commit.
//
// No timeout falls below the election timeout, on which the leader's linearizable reads rely. Safety
// therefore depends neither on these measurements, nor on the members agreeing about them.

/// The write timeout, in commits. A commit that just misses a sync waits for two syncs, and a write may first
/// have to wait for another member's lock on the head.
const COMMITS_PER_TIMEOUT: u32 = 4;

/// How long the last two renewals took.
#[derive(Default)]
struct Pace([Duration; 2]);

impl<R> Replica<R> {
    /// Reports how long a successful renewal of this member's registration took.
    pub fn renewed(&mut self, took: Duration) {
        self.pace = Pace([self.pace.0[1], took]);
    }

    /// How long a leader may go without a confirmed write before it counts as stalled.
    pub fn write_timeout(&self) -> Duration {
        let Pace([earlier, later]) = self.pace;
        self.timeout_for(earlier.min(later))
    }

    /// How much longer than usual a follower waits for another member's write.
    fn claim_delay(&self) -> Duration {
        let Pace([_, later]) = self.pace;
        self.timeout_for(later.max(self.pending_renewal())) - self.election_timeout
    }

    /// The timeout for a database whose commits take `commit`. It grows only up to the request timeout,
    /// beyond which no client is served anyway.
    fn timeout_for(&self, commit: Duration) -> Duration {
        commit.saturating_mul(COMMITS_PER_TIMEOUT).min(self.config.request_timeout).max(self.election_timeout)
    }
}
