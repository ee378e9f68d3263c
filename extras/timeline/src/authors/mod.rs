//! The *authors* of revisions: who made each change while authentication was enabled.
//!
//! An author follows from the log entry and the replicated state alone, so all members that know one agree. A
//! member knows it only if it has applied that entry itself. Nothing is inferred for the other revisions,
//! because an unknown author is better than a wrong one.

mod entry;
mod file;
mod route;
mod table;

use entry::Recorder;
use file::AuthorsFile;
use oxetcd_api::KeyRange;
use oxetcd_machine::Machine;
use oxetcd_mvcc::{HistoryLimit, Store};
use oxetcd_node::{
    FatalError, Host,
    extra::{Audience, Extra, Observer, Route, blocking},
};
use parking_lot::Mutex;
use std::{sync::Arc, time::Duration};
use table::Table;
use tokio::sync::Semaphore;

/// The time between saves. A member that is killed may forget the authors of this period.
const SAVE_INTERVAL: Duration = Duration::from_millis(500);
/// How many requests may read the store at the same time.
const CONCURRENT_LOOKUPS: usize = 2;
const ONE_REVISION: HistoryLimit = HistoryLimit { revisions: 1, bytes: usize::MAX };

/// The authors that a member knows.
pub(crate) struct Authors {
    table: Mutex<Table>,
    lookups: Arc<Semaphore>,
    /// This field comes before `host`, so that the file is closed by the time that the engine is released.
    file: Mutex<AuthorsFile>,
    host: Host,
}

impl Authors {
    /// Reads the authors of earlier runs. It must precede the first entry, so that the store's revision tells
    /// which of them belong to the data. The later ones are observed again when the log is replayed.
    pub(crate) fn load(host: &Host) -> Self {
        let mut file = AuthorsFile::new(host.node().cluster_id(), host.node().member_id());
        let machine = host.machine();
        let store = machine.store();
        let loaded = host
            .snap_dir()
            .map(|snap_dir| file.load(snap_dir, store.revision(), |revision| fingerprint(store, revision)));
        let table = loaded.transpose().unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot read member/authors; earlier revisions have no author any more");
            None
        });
        Authors {
            table: Mutex::new(table.unwrap_or_default()),
            lookups: Arc::new(Semaphore::new(CONCURRENT_LOOKUPS)),
            file: Mutex::new(file),
            host: host.clone(),
        }
    }

    async fn run(self: Arc<Self>) {
        loop {
            tokio::time::sleep(SAVE_INTERVAL).await;
            let authors = self.clone();
            blocking(move || authors.save()).await;
        }
    }

    /// Drops the authors of compacted revisions, and saves the new ones. It blocks.
    fn save(&self) {
        let mut file = self.file.lock();
        let machine = self.host.machine();
        let store = machine.store();
        let compacted = store.compacted();
        self.table.lock().compact(compacted);
        if let Err(error) =
            file.save(|| self.host.snap_dir(), &self.table, |revision| fingerprint(store, revision))
        {
            // The next save rewrites the file. Other parts of the member report a full or failing disk.
            tracing::debug!(%error, "cannot save the authors of revisions");
        }
    }
}

impl Extra for Authors {
    fn observe<'a>(&'a self, machine: &'a Machine) -> Option<Box<dyn Observer + 'a>> {
        // Any entry of the batch may enable authentication, so every batch is observed.
        Some(Box::new(Recorder { machine, table: &self.table }))
    }

    /// Forgets all authors, because the snapshot may replace data that had diverged from the cluster's.
    fn before_snapshot(&self) {
        self.table.lock().clear();
    }

    fn start(self: Arc<Self>) -> Result<(), FatalError> {
        self.host.clone().monitor("authors", move || self.clone().run());
        Ok(())
    }

    fn stop(&self) {
        self.save();
    }

    fn routes(self: Arc<Self>) -> Vec<Route> {
        vec![Route::new(Audience::Clients, route::PATH, self, route::answer)]
    }
}

/// A checksum of the first change of `revision`, which tells this store's history from another one with the same
/// revision numbers. It is `None` if the revision cannot be read.
fn fingerprint(store: &Store, revision: i64) -> Option<u32> {
    let (batches, _) = store.events(&KeyRange::From(bytes::Bytes::new()), revision, ONE_REVISION).ok()?;
    let batch = batches.first().filter(|batch| batch.revision == revision)?;
    Some(crc32c::crc32c(&batch.events.first()?.kv))
}
