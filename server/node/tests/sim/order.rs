//! Hosts of the server's apply and snapshot cores. Other threads, or a power cut, can come between any two of
//! their calls, so each call checks that what it makes visible is true by then.

use crate::engine::Lossy;
use arc_swap::ArcSwap;
use oxetcd_datadir::Export;
use oxetcd_machine::{AuthChange, Kind, Machine, Outcome};
use oxetcd_mvcc::Compaction;
use oxetcd_node::{
    FatalError, StoreHistory,
    protocol::{apply::ApplyHost, snapshots::SnapshotHost},
};
use oxetcd_storage::Buffer;
use oxetcd_watch::Hub;
use std::{
    cell::{Cell, RefCell},
    collections::VecDeque,
    ops::Deref,
    sync::Arc,
};

/// What the apply loop shares with the other threads.
pub(crate) struct Published {
    pub(crate) machine: Arc<ArcSwap<Machine>>,
    pub(crate) hub: Arc<Hub>,
    pub(crate) now_ms: u64,
    pub(crate) is_awaited: bool,
    pub(crate) compactions: RefCell<VecDeque<Compaction>>,
    pub(crate) responses: RefCell<Vec<Outcome>>,
    applied: Cell<u64>,
    released: Cell<u64>,
    auth_revision: Cell<u64>,
}

impl Published {
    pub(crate) fn new((machine, compaction): (Machine, Option<Compaction>)) -> Published {
        let applied = machine.applied().unwrap().index;
        let auth_revision = machine.auth().revision();
        let machine = Arc::new(ArcSwap::from_pointee(machine));
        let current = machine.clone();
        let history = StoreHistory {
            machine: Box::new(move || current.load_full()),
            fail: Box::new(|error| panic!("{error}")),
        };
        Published {
            machine,
            hub: Hub::new(Arc::new(history), || {}),
            now_ms: 0,
            is_awaited: true,
            compactions: RefCell::new(compaction.into_iter().collect()),
            responses: RefCell::default(),
            applied: applied.into(),
            released: applied.into(),
            auth_revision: auth_revision.into(),
        }
    }

    fn stored(&self) -> u64 {
        self.machine.load().applied().unwrap().index
    }
}

impl ApplyHost for Published {
    fn now_ms(&self) -> u64 {
        self.now_ms
    }

    fn hub(&self) -> &Hub {
        assert_eq!(self.released.get(), self.stored(), "events precede the readers");
        &self.hub
    }

    fn applied(&self) -> u64 {
        self.applied.get()
    }

    fn set_applied(&self, index: u64) {
        assert_eq!(index, self.stored(), "the applied index is published before its step is complete");
        assert_eq!(self.auth_revision.get(), self.machine.load().auth().revision(), "the logins are stale");
        self.applied.set(index);
    }

    fn release_reads(&self, index: u64) {
        assert_eq!(index, self.applied.get(), "reads precede the applied index");
        self.released.set(index);
    }

    fn is_awaited(&self, _: u64) -> bool {
        self.is_awaited
    }

    fn compact(&self, _: &Arc<Machine>, compaction: Compaction) {
        self.compactions.borrow_mut().push_back(compaction);
    }

    fn update_logins(&self, _: Option<AuthChange>, auth: &oxetcd_auth::AuthStore) {
        self.auth_revision.set(auth.revision());
    }

    fn respond_to_changes(&self, _: Vec<(u64, Outcome)>) {
        assert!(self.released.get() < self.applied.get(), "a removed member would fail its own removal");
    }

    fn respond(&self, outcomes: Vec<(u64, Kind, Outcome)>) {
        assert_eq!(self.hub().revision(), self.machine.load().store().revision(), "responses precede events");
        self.responses.borrow_mut().extend(outcomes.into_iter().map(|(.., outcome)| outcome));
    }
}

/// One snapshot. The simulator writes the file and releases the log, once this has been told to do both.
pub(crate) struct Saving<'a> {
    buffer: Arc<Buffer>,
    engine: &'a Lossy,
    saved: Option<u64>,
    pub(crate) released: Option<u64>,
}

impl<'a> Saving<'a> {
    pub(crate) fn new(machine: &Machine, engine: &'a Lossy) -> Self {
        Saving { buffer: machine.buffer().clone(), engine, saved: None, released: None }
    }
}

impl SnapshotHost for Saving<'_> {
    fn buffer(&self) -> Arc<Buffer> {
        self.buffer.clone()
    }

    fn view(&self) -> Result<Box<dyn Deref<Target = Export>>, FatalError> {
        Ok(Box::new(Box::new(Export::new(self.buffer.checkpoint()?)?)))
    }

    fn save_file(&mut self, view: &Export) -> Result<(), FatalError> {
        assert!(self.engine.is_synced(), "a snapshot names entries that the engine has not synced");
        self.saved = Some(view.applied().index);
        Ok(())
    }

    fn release_log(&mut self) -> Result<(), FatalError> {
        self.released = Some(self.saved.expect("the log is released before the snapshot is saved"));
        Ok(())
    }
}
