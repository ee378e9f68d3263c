//! The uploader's [`Host`] in a real member: its clocks, its state, its store and its threads.

use super::{Context, Source, View, base};
use crate::{
    error::Error,
    format::{self, Mark, Record, Segment},
    protocol::{Directory, Done, Flow, Host, Job, Now, Object, Objects, Stored, Tail, complete},
    store::Store,
};
use oxetcd_api::{Revision, mvccpb::KeyValue};
use oxetcd_machine::Machine;
use oxetcd_storage::Table;
use parking_lot::{Mutex, MutexGuard};
use prost::Message;
use sha2::{Digest, Sha256};
use std::{
    ops::ControlFlow,
    sync::{Arc, mpsc},
    thread,
    time::{Duration, Instant},
};

/// The limit of a wait for the quorum.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the apply loop may take to hand over the entries that a view holds.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone)]
pub(super) struct Member {
    pub(super) context: Arc<Context>,
    pub(super) source: Arc<dyn Source>,
}

pub(super) struct Task {
    store: Store,
    result: mpsc::Receiver<Result<Done, Error>>,
}

impl Drop for Task {
    fn drop(&mut self) {
        self.store.cancel();
    }
}

impl Member {
    /// Whether an object store lists `segment` with its full size. A file in a directory does not count,
    /// because its sync may have failed.
    async fn is_stored(&self, segment: Segment, bytes: u64) -> bool {
        if self.store().is_directory() {
            return false;
        }
        let mut is_listed = false;
        let mut visit = |listed: Stored<Object>| {
            is_listed |= listed.object == Object::Segment(segment) && listed.bytes == bytes;
            Flow::Continue
        };
        let listing =
            self.store().list(Directory::Log(segment.history, segment.last.index), &mut visit).await;
        listing.is_ok() && is_listed
    }
}

impl Host for Member {
    type Store = Store;
    type View = Arc<Mutex<View>>;
    type Task = Task;

    fn store(&self) -> &Store {
        &self.context.store
    }

    fn tail(&self) -> MutexGuard<'_, Tail> {
        self.context.tail.lock()
    }

    fn now(&self) -> Now {
        self.context.now()
    }

    fn random(&self) -> u32 {
        fastrand::u32(..)
    }

    fn is_leader(&self) -> bool {
        self.source.is_leader()
    }

    fn revision(&self) -> i64 {
        self.source.machine().store().revision()
    }

    fn view(&self) -> Result<(Mark, Self::View), Error> {
        let view = self.source.view()?;
        let began = Instant::now();
        loop {
            let mark = self.tail().mark(view.applied().index);
            match mark {
                Some(mark) => return Ok((mark, Arc::new(Mutex::new(view)))),
                None if began.elapsed() > HANDOVER_TIMEOUT => return Err(Error::BaseOutsideLog),
                None => thread::sleep(Duration::from_millis(1)),
            }
        }
    }

    fn witness(&self, revision: i64, has_value: bool) -> Result<u32, Error> {
        Ok(witness(&self.source.machine(), revision, has_value)?)
    }

    async fn catch_up(&self) -> Result<Option<u64>, Error> {
        match self.store().wait(QUORUM_TIMEOUT, self.source.catch_up()) {
            Err(Error::Timeout { .. }) => Ok(None),
            other => other,
        }
    }

    async fn announce(&self) {
        // The uploader asks again if no entry arrives.
        let _ = self.store().wait(QUORUM_TIMEOUT, self.source.announce());
    }

    async fn put_segment(&self, segment: Segment, records: Vec<Record>) -> Result<(Segment, u64), Error> {
        let mut plain = Vec::with_capacity(records.iter().map(|record| record.encoded_len() + 5).sum());
        for record in records {
            record.encode_length_delimited(&mut plain).expect("a vector grows");
        }
        let (sum, stored) = format::encode(&segment.stem(), &plain, &self.context.options.recipients)?;
        let segment = Segment { sum, ..segment };
        let bytes = stored.len() as u64;
        match self.store().put(&segment.name(), stored) {
            // An earlier attempt took effect although it failed, and a write-once store refuses to repeat it.
            Err(Error::Store { .. }) if self.is_stored(segment, bytes).await => {}
            put => put?,
        }
        Ok((segment, bytes))
    }

    fn spawn(&self, job: Job<Self::View>) -> Result<Task, Error> {
        let context = self.context.clone();
        let store = self.store().child();
        let (sender, result) = mpsc::channel();
        let own = store.clone();
        let run = move || match job {
            Job::Base { head, mark, view } => {
                own.remove_abandoned_uploads();
                base::upload(&own, &context.options.recipients, head, mark, &view.lock()).map(|()| Done::Base)
            }
            Job::Check(check) => complete(check.run(&own)).map(Done::Check),
            Job::Retention(retention) => {
                own.remove_abandoned_uploads();
                complete(retention.run(&own)).map(|()| Done::Retention)
            }
        };
        self.source.spawn_background(Box::new(move || drop(sender.send(run()))))?;
        Ok(Task { store, result })
    }

    fn poll(&self, task: &Task) -> Option<Result<Done, Error>> {
        match task.result.try_recv() {
            Err(mpsc::TryRecvError::Empty) => None,
            // Only a panic ends a job without a result. A cancelled job sends an error.
            Err(mpsc::TryRecvError::Disconnected) => {
                Some(Err(Error::Panicked("a background job".to_owned())))
            }
            Ok(result) => Some(result),
        }
    }
}

// The hash of a key by which a restarted member recognizes its history.

/// A hash of the first key written at `revision`; 0 if there is none. An encrypted archive leaves out the
/// value, which may be a weak secret.
pub(super) fn witness(machine: &Machine, revision: i64, has_value: bool) -> oxetcd_storage::Result<u32> {
    let from = Revision::new(revision, 0).to_bytes();
    let to = Revision::new(revision + 1, 0).to_bytes();
    let mut witness = 0;
    machine.buffer().scan(Table::Key, &from, Some(&to), &mut |_, record| {
        let mut found = KeyValue::decode(record).unwrap_or_default();
        let length = found.value.len() as u64;
        if !has_value {
            found.value.clear();
        }
        let digest =
            Sha256::new().chain_update(found.encode_to_vec()).chain_update(length.to_be_bytes()).finalize();
        witness = u32::from_be_bytes([digest[0], digest[1], digest[2], digest[3]]);
        ControlFlow::Break(())
    })?;
    Ok(witness)
}
