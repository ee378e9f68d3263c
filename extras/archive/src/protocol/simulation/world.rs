//! The simulated time, the cluster's true log, and a store that is slow, full, refuses and pages its
//! listings.

use super::oracle;
use crate::{
    error::Error,
    format::Segment,
    format::{HistoryId, Record},
    protocol::{Directory, Flow, Object, Objects, SECOND, Stored},
};
use fastrand::Rng;
use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    future::poll_fn,
    pin::Pin,
    rc::Rc,
    task::Poll,
};

pub(super) const STEP_US: i64 = SECOND / 4;

/// A committed entry.
#[derive(Clone, Copy)]
pub(super) struct Entry {
    pub(super) id: u64,
    pub(super) revision: i64,
    pub(super) is_change: bool,
    pub(super) is_large: bool,
    pub(super) committed_us: i64,
}

pub(super) struct Content {
    pub(super) stored: Stored<Object>,
    pub(super) records: Vec<Record>,
}

pub(super) type Running = Pin<Box<dyn Future<Output = ()>>>;

#[derive(Default)]
pub(super) struct Faults {
    pub(super) is_down: bool,
    pub(super) is_full: bool,
    pub(super) is_slow: bool,
    /// The store accepts objects, but its listings are empty.
    pub(super) lists_nothing: bool,
    pub(super) skew_us: i64,
}

pub(super) struct World {
    pub(super) rng: RefCell<Rng>,
    pub(super) now_us: Cell<i64>,
    /// The entry at index `n` is `log[n]`.
    pub(super) log: RefCell<Vec<Entry>>,
    pub(super) leader: Cell<usize>,
    /// The stored objects, by [`Client::key`].
    pub(super) objects: RefCell<BTreeMap<(u64, u64), Content>>,
    pub(super) is_sorted: bool,
    pub(super) page: usize,
    pub(super) faults: RefCell<Faults>,
    /// The shortest retention of any member; 0 if none has one.
    pub(super) retention_us: i64,
    /// When an object was last lost, and when all were.
    pub(super) lost_us: Cell<i64>,
    pub(super) wiped_us: Cell<i64>,
    pub(super) spawned: RefCell<Vec<Running>>,
    pub(super) violation: RefCell<Option<String>>,
}

impl World {
    pub(super) fn below(&self, limit: usize) -> usize {
        self.rng.borrow_mut().usize(..limit)
    }

    pub(super) fn one_in(&self, count: usize) -> bool {
        self.below(count) == 0
    }

    pub(super) fn pick<T: Copy>(&self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }

    /// Records a violation unless `holds`. Only a run's first violation is kept.
    pub(super) fn require(&self, holds: bool, what: impl FnOnce() -> String) {
        if !holds && self.violation.borrow().is_none() {
            for content in self.objects.borrow().values().filter(|_| std::env::var_os("SIM_TRACE").is_some())
            {
                let times = content
                    .records
                    .iter()
                    .map(|record| (record.index, record.time_us, record.early_us, record.late_us));
                eprintln!(
                    "{} {} {:?}",
                    content.stored.object.name(),
                    content.stored.modified_us,
                    times.collect::<Vec<_>>()
                );
            }
            let at_s = (self.now_us.get() - self.log.borrow()[0].committed_us) as f64 / 1e6;
            self.violation.replace(Some(format!("at {at_s} s: {}", what())));
        }
    }

    pub(super) async fn sleep(&self, duration_us: i64) {
        let end_us = self.now_us.get() + duration_us;
        poll_fn(|_| if self.now_us.get() >= end_us { Poll::Ready(()) } else { Poll::Pending }).await;
    }

    pub(super) fn last_index(&self) -> u64 {
        self.log.borrow().len() as u64 - 1
    }

    pub(super) fn entry(&self, index: u64) -> Entry {
        self.log.borrow()[index as usize]
    }

    /// Commits an entry that makes `revisions` new revisions. Only a change gets a request id.
    pub(super) fn commit(&self, revisions: i64, is_change: bool, is_large: bool) {
        let id = if is_change { self.rng.borrow_mut().u64(1..) } else { 0 };
        let revision = self.entry(self.last_index()).revision + revisions;
        self.log.borrow_mut().push(Entry {
            id,
            revision,
            is_change,
            is_large,
            committed_us: self.now_us.get(),
        });
    }

    pub(super) fn revision_at(&self, time_us: i64) -> i64 {
        self.log
            .borrow()
            .iter()
            .rfind(|entry| entry.committed_us <= time_us)
            .map_or(1, |entry| entry.revision)
    }
}

/// A client of the store.
#[derive(Clone)]
pub(super) struct Client {
    pub(super) world: Rc<World>,
    /// Whether requests take no time and never fail, as the oracle needs.
    pub(super) is_ideal: bool,
    /// Whether each request takes longer than an upload interval.
    pub(super) is_far: bool,
}

impl Client {
    /// Delays or fails one direction of a request. A write travels twice, so it may take effect and still
    /// fail.
    async fn travel(&self) -> Result<(), Error> {
        let world = &self.world;
        if self.is_ideal {
            return Ok(());
        }
        let is_slow = world.faults.borrow().is_slow;
        let steps = if self.is_far {
            6
        } else if is_slow {
            world.pick(&[0, 0, 1, 1, 2, 4, 40])
        } else {
            i64::from(world.one_in(12))
        };
        world.sleep(steps * STEP_US).await;
        if world.faults.borrow().is_down { Err(Error::Timeout { url: String::new() }) } else { Ok(()) }
    }

    pub(super) async fn put(&self, object: Object, records: Vec<Record>) -> Result<(), Error> {
        self.travel().await?;
        let world = &self.world;
        if world.faults.borrow().is_full {
            return Err(Error::Timeout { url: String::new() });
        }
        let modified_us = (world.now_us.get() + world.faults.borrow().skew_us) / SECOND * SECOND;
        let content = Content { stored: Stored { object, bytes: 100, modified_us }, records };
        world.objects.borrow_mut().insert(self.key(&object), content);
        self.travel().await
    }

    /// The object's place in listings: by kind, then by index if the store is sorted, then by a hash.
    pub(super) fn key(&self, object: &Object) -> (u64, u64) {
        let (kind, mark, words) = match *object {
            Object::Head(head) => (0, head.last, [head.chain.into(), head.after.index]),
            Object::Segment(segment) => (
                1,
                segment.last,
                [u64::from(segment.chain) << 16 | segment.sum.hash as u64, segment.after.index],
            ),
            Object::Part(part) => (2, part.mark, [part.upload.into(), part.number.into()]),
        };
        let mix = |hash: u64, word: u64| (hash ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29);
        let hash = [mark.index, mark.time_us as u64, words[0], words[1], 0].into_iter().fold(kind, mix);
        (kind << 32 | if self.world.is_sorted { mark.index } else { 0 }, hash)
    }
}

pub(super) fn history(object: &Object) -> HistoryId {
    match object {
        Object::Head(segment) | Object::Segment(segment) => segment.history,
        Object::Part(part) => part.history,
    }
}

impl Objects for Client {
    fn is_permanent_refusal(_: &Error) -> bool {
        false
    }

    async fn histories(&self) -> Result<Vec<HistoryId>, Error> {
        self.travel().await?;
        let mut all: Vec<_> =
            self.world.objects.borrow().values().map(|content| history(&content.stored.object)).collect();
        all.dedup();
        Ok(all)
    }

    async fn list(
        &self,
        directory: Directory,
        visit: &mut dyn FnMut(Stored<Object>) -> Flow,
    ) -> Result<(), Error> {
        let world = &self.world;
        let is_within = |object: &Object| match (directory, object) {
            _ if world.faults.borrow().lists_nothing => false,
            (Directory::Bases(id, index), Object::Part(part)) => {
                part.history == id && part.mark.index >= index
            }
            (Directory::Log(id, index), Object::Segment(segment)) => {
                segment.history == id && segment.last.index >= index
            }
            (Directory::HeadsOf(id, index), Object::Head(head)) => {
                head.history == id && head.last.index >= index
            }
            (directory, _) => directory == Directory::Heads,
        };
        let kind: u64 = match directory {
            Directory::Heads | Directory::HeadsOf(..) => 0,
            Directory::Log(..) => 1,
            Directory::Bases(..) => 2,
        };
        let mut from = (kind << 32, 0);
        let size = if self.is_ideal { usize::MAX } else { world.page };
        loop {
            self.travel().await?;
            let objects = world.objects.borrow();
            let mut rest = objects
                .range(from..((kind + 1) << 32, 0))
                .filter(|(_, content)| is_within(&content.stored.object));
            for (key, content) in rest.by_ref().take(size) {
                from = (key.0, key.1 + 1);
                match visit(content.stored) {
                    Flow::Stop => return Ok(()),
                    Flow::Beyond if world.is_sorted => return Ok(()),
                    _ => {}
                }
            }
            if rest.next().is_none() {
                return Ok(());
            }
        }
    }

    async fn put_head(&self, head: Segment) -> Result<(), Error> {
        self.put(Object::Head(head), Vec::new()).await
    }

    async fn delete(&self, objects: &[Object]) -> Result<(), Error> {
        for batch in objects.chunks(self.world.page) {
            self.travel().await?;
            let before = (!matches!(batch[0], Object::Head(_))).then(|| oracle::restorable(&self.world));
            for object in batch {
                drop(self.world.objects.borrow_mut().remove(&self.key(object)));
            }
            if let Some(before) = before {
                oracle::check_retention(&self.world, &before);
            }
        }
        Ok(())
    }
}
