//! A simulated member around the real uploader and tail.

use super::{
    oracle,
    world::{Client, STEP_US, World},
};
use crate::{
    error::Error,
    format::{Mark, Part, Record, SavedTail, Segment, Sum},
    protocol::{Done, Host, Job, Keys, Now, Object, SECOND, Settings, Tail, Uploader},
};
use bytes::Bytes;
use futures::future::{Either, select};
use parking_lot::{Mutex, MutexGuard};
use std::{
    cell::{Cell, RefCell},
    future::poll_fn,
    pin::pin,
    rc::Rc,
    sync::LazyLock,
    task::Poll,
};

/// The payload of a large entry. A few such entries overflow a tail.
static LARGE: LazyLock<Bytes> = LazyLock::new(|| vec![0; 20 << 20].into());

/// A member's state that survives a restart.
pub(super) struct Member {
    pub(super) settings: Settings,
    pub(super) process: Option<Rc<Process>>,
    pub(super) applied: u64,
    pub(super) saved: Option<SavedTail>,
    pub(super) skew_us: Rc<Cell<i64>>,
}

/// One run of a member, from a start to a stop or crash.
pub(super) struct Process {
    store: Client,
    number: usize,
    keys: Keys,
    /// Whether the archive was encrypted before the process started.
    joined_encrypted: bool,
    pub(super) born_us: i64,
    skew_us: Rc<Cell<i64>>,
    pub(super) tail: Mutex<Tail>,
    pub(super) applied: Cell<u64>,
    /// The process applies no entries until this time.
    pub(super) stalled_until_us: Cell<i64>,
    /// The uploader takes no steps until this time.
    pub(super) paused_until_us: Cell<i64>,
    /// When the process was asked to stop.
    pub(super) stopping_us: Cell<Option<i64>>,
    pub(super) has_ended: Cell<bool>,
    /// When the last finished check began.
    pub(super) checked_us: Cell<i64>,
    /// When the last finished upload of a segment began.
    pub(super) uploaded_us: Cell<i64>,
}

impl Member {
    pub(super) fn start(&mut self, world: &Rc<World>, number: usize) {
        let is_encrypted = |object: Object| matches!(object, Object::Head(head) if head.sum.is_encrypted);
        let heads: Vec<_> =
            world.objects.borrow().range(..(1 << 32, 0)).map(|(_, head)| head.stored.object).collect();
        let process = Rc::new(Process {
            store: Client { world: world.clone(), is_ideal: false, is_far: false },
            number,
            keys: self.settings.keys,
            joined_encrypted: !heads.is_empty() && heads.into_iter().all(is_encrypted),
            born_us: world.now_us.get(),
            skew_us: self.skew_us.clone(),
            tail: Mutex::default(),
            applied: self.applied.into(),
            stalled_until_us: 0.into(),
            paused_until_us: 0.into(),
            stopping_us: None.into(),
            has_ended: false.into(),
            checked_us: 0.into(),
            uploaded_us: 0.into(),
        });
        if let Some(saved) = self.saved.take() {
            process.tail.lock().load(saved, process.now());
        }
        world.commit(0, true, false);
        process.apply();
        let own = process.clone();
        let mut uploader = Uploader::new(process.clone(), self.settings);
        let work = async move {
            while own.stopping_us.get().is_none() {
                uploader.step().await;
                oracle::check_view(own.world(), &own, uploader.held_mark());
                own.world().sleep(STEP_US.max(own.paused_until_us.get() - own.world().now_us.get())).await;
            }
            while !uploader.finish().await {
                own.world().sleep(STEP_US).await;
            }
            own.has_ended.set(true);
        };
        let own = process.clone();
        spawn(world, work, move || own.has_ended.get());
        self.process = Some(process);
    }

    /// Kills the process. The tail is lost, and the next start may apply some entries again.
    pub(super) fn crash(&mut self, world: &World) {
        if let Some(process) = self.process.take() {
            process.has_ended.set(true);
            self.applied = process.applied.get().saturating_sub(world.pick(&[0, 1, 8]));
            self.saved = None;
        }
    }

    pub(super) fn step(&mut self, world: &World) {
        let Some(process) = self.process.clone() else { return };
        match process.stopping_us.get() {
            Some(since_us) if process.has_ended.get() || world.now_us.get() > since_us + 20 * SECOND => {
                process.has_ended.set(true);
                self.process = None;
                self.applied = process.applied.get();
                self.saved = process.tail.lock().save(process.now());
            }
            None if world.now_us.get() >= process.stalled_until_us.get() => {
                process.apply();
                process.tail.lock().confirm(process.now());
            }
            _ => {}
        }
    }
}

/// Runs `work` until it ends or `is_cancelled`.
pub(super) fn spawn(
    world: &World,
    work: impl Future<Output = ()> + 'static,
    is_cancelled: impl Fn() -> bool + 'static,
) {
    world.spawned.borrow_mut().push(Box::pin(async move {
        let cancelled = poll_fn(|_| if is_cancelled() { Poll::Ready(()) } else { Poll::Pending });
        let (Either::Left(_) | Either::Right(_)) = select(pin!(cancelled), pin!(work)).await;
    }));
}

impl Process {
    fn world(&self) -> &World {
        &self.store.world
    }

    fn apply(self: &Rc<Self>) {
        let world = self.world();
        let record = |index| {
            let entry = world.entry(index);
            let data = if entry.is_large { LARGE.clone() } else { Bytes::new() };
            (
                Record { index, term: 1, id: entry.id, revision: entry.revision, data, ..Record::default() },
                entry.is_change,
            )
        };
        let indexes = self.applied.replace(world.last_index()) + 1..=world.last_index();
        if !indexes.is_empty() {
            self.tail.lock().extend(indexes.map(record), self.now());
        }
    }

    pub(super) fn install_snapshot(self: &Rc<Self>) {
        if self.applied.replace(self.world().last_index()) < self.world().last_index() {
            self.tail.lock().skip(self.now());
        }
    }

    async fn put(&self, object: Object, records: Vec<Record>) -> Result<(), Error> {
        let is_leak = self.keys == Keys::None && self.joined_encrypted && self.world().lost_us.get() == 0;
        self.world().require(!is_leak, || "plaintext was added to an encrypted archive".to_owned());
        self.store.put(object, records).await
    }

    async fn run(&self, job: Job<Mark>) -> Result<Done, Error> {
        match job {
            Job::Base { head: Segment { history, chain, .. }, mark, view } => {
                self.world().require(mark == view, || "a base is not at its mark".to_owned());
                let upload = self.world().below(1 << 32) as u32;
                let count = self.world().pick(&[1, 1, 3]);
                for number in 1..=count {
                    let part = Part { history, chain, mark, upload, number, count, sum: self.sum() };
                    self.put(Object::Part(part), Vec::new()).await?;
                }
                Ok(Done::Base)
            }
            Job::Check(check) => check.run(&self.store).await.map(Done::Check),
            Job::Retention(retention) => retention.run(&self.store).await.map(|()| Done::Retention),
        }
    }

    fn sum(&self) -> Sum {
        let hash = if let Keys::Recipients(hash) = self.keys { hash.into() } else { 0 };
        Sum { hash, is_encrypted: self.keys != Keys::None }
    }
}

impl Host for Rc<Process> {
    type Store = Client;
    type View = Mark;
    type Task = (i64, Rc<RefCell<Option<Result<Done, Error>>>>);

    fn store(&self) -> &Client {
        &self.store
    }

    fn tail(&self) -> MutexGuard<'_, Tail> {
        self.tail.lock()
    }

    fn now(&self) -> Now {
        let now_us = self.world().now_us.get();
        Now { wall_us: now_us + self.skew_us.get(), monotonic_us: now_us - self.born_us }
    }

    fn random(&self) -> u32 {
        self.world().below(1 << 32) as u32
    }

    fn is_leader(&self) -> bool {
        self.world().leader.get() == self.number
    }

    fn revision(&self) -> i64 {
        self.world().entry(self.applied.get()).revision
    }

    fn view(&self) -> Result<(Mark, Mark), Error> {
        self.tail().mark(self.applied.get()).map(|mark| (mark, mark)).ok_or(Error::BaseOutsideLog)
    }

    fn witness(&self, revision: i64, _: bool) -> Result<u32, Error> {
        Ok(revision as u32)
    }

    async fn catch_up(&self) -> Result<Option<u64>, Error> {
        if self.stopping_us.get().is_none() && self.world().now_us.get() >= self.stalled_until_us.get() {
            self.apply();
        }
        Ok(Some(self.applied.get()).filter(|applied| *applied == self.world().last_index()))
    }

    async fn announce(&self) {
        self.world().commit(0, true, false);
    }

    async fn put_segment(&self, segment: Segment, records: Vec<Record>) -> Result<(Segment, u64), Error> {
        let segment = Segment { sum: self.sum(), ..segment };
        let began_us = self.world().now_us.get();
        self.put(Object::Segment(segment), records).await?;
        self.uploaded_us.set(began_us);
        Ok((segment, 100))
    }

    fn spawn(&self, job: Job<Mark>) -> Result<Self::Task, Error> {
        let result = Rc::new(RefCell::new(None));
        let own = self.clone();
        let slot = Rc::downgrade(&result);
        let alive = Rc::downgrade(&result);
        let work = async move {
            let done = own.run(job).await;
            for (slot, done) in slot.upgrade().into_iter().zip([done]) {
                *slot.borrow_mut() = Some(done);
            }
        };
        spawn(self.world(), work, move || alive.strong_count() == 0);
        Ok((self.world().now_us.get(), result))
    }

    fn poll(&self, (began_us, result): &Self::Task) -> Option<Result<Done, Error>> {
        let done = result.take();
        if let Some(Ok(Done::Check(_))) = done {
            self.checked_us.set(*began_us);
        }
        done
    }
}
