//! A host whose peers answer as a test says, on a clock that runs only while the gate waits.

use futures::{
    FutureExt,
    future::{BoxFuture, poll_fn, ready},
};
use oxetcd_consensus::raftpb::Message;
use oxetcd_gate::*;
use parking_lot::Mutex;
use std::{
    collections::BTreeMap,
    pin::pin,
    sync::Arc,
    task::{Context, Poll, Waker},
    time::Duration,
};

pub(crate) const SECOND: Duration = Duration::from_secs(1);
/// A member that this one has removed.
pub(crate) const REMOVED: u64 = 8;
/// This member's.
pub(crate) const SAME: Sample = Sample { hash: 7, compact_revision: 3, revision: 9 };
pub(crate) const DAMAGED: Sample = Sample { hash: 8, ..SAME };
pub(crate) const LAGGING: Sample = Sample { revision: 5, ..SAME };
pub(crate) const COMPACTED: Sample = Sample { hash: 8, compact_revision: 20, revision: 30 };

#[derive(Clone, Copy)]
pub(crate) struct Script {
    /// A silent peer lets every request time out.
    pub(crate) rank: Rank,
    pub(crate) data: Sample,
    /// The cached hash of its last compaction.
    pub(crate) cached: Option<Sample>,
    /// Whether a write arrives before it hashes its current revision.
    pub(crate) moves_on: bool,
    /// How long its linearizable read takes.
    pub(crate) read_time: Duration,
    pub(crate) is_learner: bool,
    pub(crate) has_served: bool,
    /// Whether it lists this member as having served.
    pub(crate) remembers: bool,
    /// Official members tell none.
    pub(crate) position: Position,
}

/// One of our voters, with a leader.
pub(crate) const fn has(data: Sample) -> Script {
    let read_time = Duration::ZERO;
    // Each revision takes one entry.
    let position = Position { index: data.revision as u64 + 11, term: 2 };
    Script {
        rank: Rank::Ours,
        data,
        cached: None,
        moves_on: false,
        read_time,
        is_learner: false,
        has_served: true,
        remembers: true,
        position,
    }
}

pub(crate) const fn leaderless(data: Sample) -> Script {
    Script { read_time: Duration::MAX, ..has(data) }
}

pub(crate) const FROZEN: Script = Script { rank: Rank::Silent, ..leaderless(SAME) };

/// Member 1, and what its gate has done.
pub(crate) struct Scripted {
    pub(crate) members: Mutex<BTreeMap<u64, Script>>,
    pub(crate) settings: Settings,
    pub(crate) is_large: bool,
    pub(crate) applied_term: u64,
    pub(crate) is_emptied: bool,
    /// The members that this one does not list, and whose URLs it knows.
    pub(crate) unlisted: Vec<u64>,
    /// The members that the unlisted ones do not list, and whether they have removed each.
    pub(crate) missing: BTreeMap<u64, bool>,
    pub(crate) scan_time: Duration,
    pub(crate) can_lift: bool,
    pub(crate) gives_up: bool,
    /// How many proposals of an alarm are lost before one is applied.
    pub(crate) lost_alarms: usize,
    pub(crate) clock: Mutex<Duration>,
    /// The peer and the revision of each request for a hash.
    pub(crate) requests: Mutex<Vec<(u64, i64)>>,
    /// The revision of each of this member's hashes.
    pub(crate) scans: Mutex<Vec<i64>>,
    pub(crate) effects: Mutex<Vec<String>>,
    pub(crate) delivered: Arc<Mutex<Vec<Message>>>,
}

impl Scripted {
    /// Beside `peers`, whose ids begin at 2.
    pub(crate) fn beside(peers: &[Script]) -> Self {
        Scripted {
            members: Mutex::new((1..).zip([has(SAME)].iter().chain(peers).copied()).collect()),
            settings: Settings {
                is_enabled: true,
                is_requested: false,
                election_timeout: SECOND,
                request_timeout: 7 * SECOND,
            },
            is_large: false,
            applied_term: 2,
            is_emptied: false,
            unlisted: Vec::new(),
            missing: BTreeMap::new(),
            scan_time: Duration::ZERO,
            can_lift: true,
            gives_up: false,
            lost_alarms: 0,
            clock: Mutex::default(),
            requests: Mutex::default(),
            scans: Mutex::default(),
            effects: Mutex::default(),
            delivered: Arc::default(),
        }
    }

    pub(crate) fn gate(&self, refusal: Option<Refusal>) -> Gate {
        let delivered = self.delivered.clone();
        Gate::new(self.settings, refusal, Box::new(move |message| delivered.lock().push(message)))
    }

    /// Polls `work` for up to `limit`.
    pub(crate) fn run_for<F: Future + Unpin>(&self, limit: Duration, mut work: F) -> Option<F::Output> {
        let deadline = self.now() + limit;
        while self.now() < deadline {
            if let Poll::Ready(result) = work.poll_unpin(&mut Context::from_waker(Waker::noop())) {
                return Some(result);
            }
            *self.clock.lock() += SECOND / 100;
        }
        None
    }

    /// The result of `work`; `None` if it still waits after two minutes.
    pub(crate) fn run<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        self.run_for(120 * SECOND, pin!(work))
    }

    pub(crate) fn effects(&self) -> String {
        self.effects.lock().join(" ")
    }

    fn members_except(&self, is_left_out: impl Fn(&u64) -> bool) -> Vec<Peer> {
        let peer = |(id, it): (&u64, &Script)| Peer {
            id: *id,
            urls: Vec::new(),
            is_learner: it.is_learner,
            has_served: it.has_served,
        };
        self.members.lock().iter().filter(|(id, _)| !is_left_out(id)).map(peer).collect()
    }

    fn script(&self, id: u64) -> Script {
        self.members.lock()[&id]
    }

    fn after<'a, T: Send + 'a>(&'a self, time: Duration, result: T) -> BoxFuture<'a, T> {
        self.sleep(time).map(|()| result).boxed()
    }

    fn hash(&self, id: u64, at: i64) -> Result<Sample, NoSample> {
        let Script { data, cached, rank, moves_on, .. } = self.script(id);
        match at {
            NO_RECORDS if rank.is_official() => Ok(data),
            CURRENT if moves_on => Ok(Sample { hash: 0, revision: data.revision + 1, ..data }),
            NO_RECORDS => Ok(Sample { hash: 0, ..data }),
            CURRENT => Ok(data),
            _ if at > data.revision => Err(NoSample::Behind),
            _ if at < data.compact_revision => Err(NoSample::Compacted),
            _ => Ok(cached.filter(|_| at == data.compact_revision).unwrap_or(data)),
        }
    }
}

impl Host for Scripted {
    fn id(&self) -> u64 {
        1
    }

    fn members(&self) -> Vec<Peer> {
        self.members_except(|id| self.unlisted.contains(id))
    }

    fn is_removed(&self, id: u64) -> bool {
        id == REMOVED
    }

    fn advertised_urls(&self, id: u64) -> Option<Vec<String>> {
        self.unlisted.contains(&id).then(Vec::new)
    }

    fn revision(&self) -> i64 {
        self.script(1).data.revision
    }

    fn applied(&self) -> Option<Position> {
        Some(Position { index: self.committed(), term: self.applied_term })
    }

    fn committed(&self) -> u64 {
        self.script(1).position.index
    }

    fn has_small_store(&self) -> bool {
        !self.is_large
    }

    fn own_hash(&self, at: i64) -> BoxFuture<'_, Option<OwnHash>> {
        self.scans.lock().push(at);
        let own = self.hash(1, at).ok().map(|Sample { hash, compact_revision, revision }| OwnHash {
            accepted: [hash; 4],
            compact_revision,
            revision: if at == CURRENT { revision } else { at },
            is_emptied: self.is_emptied,
        });
        self.after(self.scan_time, own)
    }

    fn read_barrier(&self) -> BoxFuture<'_, bool> {
        ready(self.script(1).read_time.is_zero()).boxed()
    }

    fn rank<'a>(&'a self, peer: &'a Peer) -> BoxFuture<'a, Rank> {
        let rank = self.script(peer.id).rank;
        self.after(if rank == Rank::Silent { SECOND } else { Duration::ZERO }, rank)
    }

    fn hash_of<'a>(&'a self, peer: &'a Peer, at: i64, wait: Wait) -> BoxFuture<'a, Result<Sample, NoSample>> {
        self.requests.lock().push((peer.id, at));
        let limit = if let Wait::AtMost(limit) | Wait::Urgent(limit) = wait { limit } else { 30 * SECOND };
        match self.script(peer.id).rank {
            Rank::Silent => self.after(limit, Err(NoSample::Failed("timed out".into()))),
            _ => ready(self.hash(peer.id, at)).boxed(),
        }
    }

    fn members_of<'a>(&'a self, peer: &'a Peer, _: Duration) -> BoxFuture<'a, Option<Vec<Peer>>> {
        let mut members = self.members_except(|id| self.missing.contains_key(id));
        members[0].has_served = self.script(peer.id).remembers;
        ready(Some(members)).boxed()
    }

    fn position_of<'a>(&'a self, peer: &'a Peer, _: Duration) -> BoxFuture<'a, Option<Position>> {
        let script = self.script(peer.id);
        ready((script.rank == Rank::Ours).then_some(script.position)).boxed()
    }

    fn has_removed<'a>(&'a self, _: &'a Peer, id: u64, _: Duration) -> BoxFuture<'a, Option<bool>> {
        ready(self.missing.get(&id).copied()).boxed()
    }

    fn catches_up<'a>(&'a self, peer: &'a Peer) -> BoxFuture<'a, bool> {
        let time = self.script(peer.id).read_time;
        let limit = self.settings.request_timeout;
        self.after(time.min(limit), time < limit)
    }

    fn gets_leader<'a>(&'a self, peer: &'a Peer) -> BoxFuture<'a, bool> {
        self.after(self.script(peer.id).read_time, true)
    }

    fn store(&self, refusal: Refusal) {
        self.effects.lock().push(format!("{refusal:?}"));
    }

    fn lift(&self) -> bool {
        self.effects.lock().push("lift".into());
        self.can_lift
    }

    fn report_waiting(&self, _: Refusal) {}

    fn raise_alarm(&self, member: Option<u64>) {
        self.effects.lock().push(member.map_or("alarm".into(), |id| format!("alarm for {id}")));
    }

    fn has_alarm(&self, member: u64) -> bool {
        let alarm = format!("alarm for {member}");
        self.effects.lock().iter().filter(|effect| **effect == alarm).count() > self.lost_alarms
    }

    fn now(&self) -> Duration {
        *self.clock.lock()
    }

    fn sleep(&self, time: Duration) -> BoxFuture<'_, ()> {
        let end = self.now().saturating_add(time);
        let wait = poll_fn(move |context| {
            context.waker().wake_by_ref();
            if self.now() >= end { Poll::Ready(()) } else { Poll::Pending }
        });
        wait.boxed()
    }

    fn in_background<'a>(
        &'a self,
        check: BoxFuture<'a, Result<Verdict, Stop>>,
    ) -> BoxFuture<'a, Option<Result<Verdict, Stop>>> {
        if self.gives_up { ready(None).boxed() } else { check.map(Some).boxed() }
    }
}
