//! The gate's host, whose requests take simulated time, and the tasks that the server runs around the gate.

use super::{
    member::Process,
    store::Command,
    world::{REQUEST_TIMEOUT, World},
};
use futures::{
    FutureExt,
    future::{BoxFuture, poll_fn},
};
use oxetcd_consensus::replica::Input;
use oxetcd_gate::*;
use parking_lot::Mutex;
use std::{fmt::Arguments, sync::Arc, task::Poll, time::Duration};

const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// After this time, a peer that fails its probes is not waited for.
const ALIVE_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone)]
pub(super) struct SimHost {
    pub(super) world: Arc<Mutex<World>>,
    pub(super) id: u64,
    pub(super) gate: Arc<Gate>,
}

impl SimHost {
    /// Notes a question to `peer`, with its answer.
    fn record(&self, peer: &Peer, exchange: Arguments<'_>) {
        self.world.lock().record(format_args!("{} asks {} for {exchange}", self.id, peer.id));
    }

    /// The first result of `attempt`, which runs once in each step, up to `limit`.
    async fn until<T>(&self, limit: Duration, mut attempt: impl FnMut(&mut World) -> Option<T>) -> Option<T> {
        let deadline = self.now().saturating_add(limit);
        poll_fn(|context| {
            let world = &mut *self.world.lock();
            let result = attempt(world);
            context.waker().wake_by_ref();
            if result.is_some() || world.now >= deadline { Poll::Ready(result) } else { Poll::Pending }
        })
        .await
    }

    /// Asks `peer`. A stopped one fails at once, and one that is cut off or frozen at the `limit`.
    async fn ask<T>(
        &self,
        peer: u64,
        limit: Duration,
        mut answer: impl FnMut(&mut World) -> Option<T>,
    ) -> Option<T> {
        let delay = self.world.lock().delay();
        self.sleep(delay).await;
        let attempt = |world: &mut World| match world.process(peer).is_some() {
            false => Some(None),
            true if world.answers(self.id, peer) || peer == self.id => answer(world).map(Some),
            true => None,
        };
        let answered = self.until(limit, attempt).await.flatten();
        self.world.lock().note_request(self.id, peer, answered.is_some());
        answered
    }

    async fn read_at(&self, id: u64) -> bool {
        let read = self.world.lock().next_id();
        let mut life = None;
        let attempt = |world: &mut World| {
            let applied = world.store(id).applied.0;
            let process = world.process(id)?;
            if life.is_none() {
                process.inbox.push(Input::Read(read));
            }
            let is_lost = *life.get_or_insert(process.life) != process.life;
            (is_lost || *process.reads.get(&read)? <= applied).then_some(!is_lost)
        };
        self.ask(id, REQUEST_TIMEOUT, attempt).await == Some(true)
    }

    async fn publish(&self) {
        loop {
            if self.read_barrier().await {
                let key = self.world.lock().propose(self.id, Command::Publish(self.id));
                let is_applied =
                    |world: &mut World| world.process(self.id)?.applied.contains(&key).then_some(());
                if self.until(REQUEST_TIMEOUT, is_applied).await.is_some() {
                    return;
                }
            }
        }
    }

    /// The member's start, up to the end of its checks.
    pub(super) async fn join(self) -> Result<(), Stop> {
        let check = self.gate.check_start(&self).await?;
        self.publish().await;
        let check = self.gate.check_joined(&self, check).await?;
        self.world.lock().begins_to_serve(self.id);
        if check == StartCheck::Finished { Ok(()) } else { self.gate.finish_check(&self, check).await }
    }

    pub(super) async fn open(self) -> Result<(), Stop> {
        self.gate.open(&self).await
    }

    pub(super) async fn admit(self, sender: Sender) -> Result<(), Stop> {
        self.world.lock().begins_admission(self.id, sender.id);
        self.gate.admit(&self, sender).await?;
        self.world.lock().ends_admission(self.id, sender);
        Ok(())
    }
}

fn hash(world: &mut World, id: u64, revision: i64) -> Result<Sample, NoSample> {
    let current = world.store(id).revision();
    let cached = world.process(id).and_then(|process: &mut Process| process.cached.get(&revision).copied());
    cached.map_or_else(|| world.store(id).hash(revision), |sample| Ok(Sample { revision: current, ..sample }))
}

impl Host for SimHost {
    fn id(&self) -> u64 {
        self.id
    }

    fn members(&self) -> Vec<Peer> {
        self.world.lock().store(self.id).members()
    }

    fn revision(&self) -> i64 {
        self.world.lock().store(self.id).revision()
    }

    fn is_removed(&self, id: u64) -> bool {
        self.world.lock().store(self.id).removed.contains(&id)
    }

    fn advertised_urls(&self, _: u64) -> Option<Vec<String>> {
        Some(Vec::new())
    }

    fn applied(&self) -> Option<Position> {
        let (index, term) = self.world.lock().store(self.id).applied;
        Some(Position { index, term })
    }

    fn committed(&self) -> u64 {
        self.world.lock().store(self.id).applied.0
    }

    fn has_small_store(&self) -> bool {
        !self.world.lock().is_large
    }

    fn own_hash(&self, at: i64) -> BoxFuture<'_, Option<OwnHash>> {
        let scan = move |world: &mut World| {
            let Ok(Sample { hash, compact_revision, revision }) = hash(world, self.id, at) else {
                return Some(None);
            };
            let revision = if at == CURRENT { revision } else { at };
            Some(Some(OwnHash { accepted: [hash; 4], compact_revision, revision, is_emptied: false }))
        };
        self.ask(self.id, Duration::MAX, scan).map(Option::flatten).boxed()
    }

    fn read_barrier(&self) -> BoxFuture<'_, bool> {
        self.read_at(self.id).boxed()
    }

    fn rank<'a>(&'a self, peer: &'a Peer) -> BoxFuture<'a, Rank> {
        self.ask(peer.id, PROBE_TIMEOUT, |_| Some(Rank::Ours))
            .map(|rank| rank.unwrap_or(Rank::Silent))
            .boxed()
    }

    fn hash_of<'a>(&'a self, peer: &'a Peer, at: i64, wait: Wait) -> BoxFuture<'a, Result<Sample, NoSample>> {
        let limit = if let Wait::AtMost(limit) | Wait::Urgent(limit) = wait { limit } else { ALIVE_TIMEOUT };
        let answer = move |world: &mut World| {
            let tells = world.process(peer.id)?.gate.serves_hash(true);
            Some(if tells { hash(world, peer.id, at) } else { Err(NoSample::Failed("corrupt".into())) })
        };
        self.ask(peer.id, limit, answer)
            .map(|answer| answer.unwrap_or(Err(NoSample::Failed("silent".into()))))
            .inspect(move |answer| match answer {
                Ok(sample) if at == NO_RECORDS => {
                    self.record(peer, format_args!("its revision: {}", sample.revision))
                }
                Ok(sample) => {
                    self.record(peer, format_args!("its hash at revision {at}: {:08x}", sample.hash))
                }
                Err(error) => self.record(peer, format_args!("its hash at revision {at}: {error:?}")),
            })
            .boxed()
    }

    fn members_of<'a>(&'a self, peer: &'a Peer, limit: Duration) -> BoxFuture<'a, Option<Vec<Peer>>> {
        self.ask(peer.id, limit, |world| Some(world.store(peer.id).members()))
            .inspect(move |list| {
                let served = list.iter().flatten().filter(|member| member.has_served).map(|member| member.id);
                self.record(peer, format_args!("the members that have served: {:?}", Vec::from_iter(served)));
            })
            .boxed()
    }

    fn position_of<'a>(&'a self, peer: &'a Peer, limit: Duration) -> BoxFuture<'a, Option<Position>> {
        let report = |world: &mut World| {
            let term = world.process(peer.id)?.replica.node().term();
            Some(Position { index: world.store(peer.id).applied.0, term })
        };
        self.ask(peer.id, limit, report)
            .inspect(move |position| self.record(peer, format_args!("its log position: {position:?}")))
            .boxed()
    }

    fn has_removed<'a>(&'a self, peer: &'a Peer, id: u64, limit: Duration) -> BoxFuture<'a, Option<bool>> {
        self.ask(peer.id, limit, move |world| Some(world.store(peer.id).removed.contains(&id))).boxed()
    }

    fn catches_up<'a>(&'a self, peer: &'a Peer) -> BoxFuture<'a, bool> {
        self.read_at(peer.id).boxed()
    }

    fn gets_leader<'a>(&'a self, peer: &'a Peer) -> BoxFuture<'a, bool> {
        let reads = async {
            while self.world.lock().process(peer.id).is_some() {
                if self.read_at(peer.id).await {
                    return true;
                }
            }
            false
        };
        reads.inspect(move |done| self.record(peer, format_args!("a linearizable read: {done}"))).boxed()
    }

    fn store(&self, refusal: Refusal) {
        let world = &mut *self.world.lock();
        let (index, term) = world.store(self.id).applied;
        let subject = (refusal != Refusal::DiffersFromMajority).then_some(Subject::Holds { index, term });
        world.disk(self.id).stored.refusals.entry(refusal).or_insert(subject);
        world.refuses(self.id, refusal);
    }

    fn lift(&self) -> bool {
        let world = &mut *self.world.lock();
        world.lifts(self.id);
        world.disk(self.id).stored.refusals.retain(|refusal, _| !Refusal::OF_DATA.contains(refusal));
        true
    }

    fn report_waiting(&self, _: Refusal) {}

    fn raise_alarm(&self, _: Option<u64>) {
        let world = &mut *self.world.lock();
        world.raises_alarm(self.id);
        world.propose(self.id, Command::Alarm);
    }

    fn has_alarm(&self, _: u64) -> bool {
        self.world.lock().store(self.id).has_alarm
    }

    fn now(&self) -> Duration {
        self.world.lock().now
    }

    fn sleep(&self, time: Duration) -> BoxFuture<'_, ()> {
        self.until(time, |_| None::<()>).map(drop).boxed()
    }

    fn in_background<'a>(
        &'a self,
        check: BoxFuture<'a, Result<Verdict, Stop>>,
    ) -> BoxFuture<'a, Option<Result<Verdict, Stop>>> {
        check.map(Some).boxed()
    }
}
