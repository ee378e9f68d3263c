//! The replicated state and its accessors. Entries are applied by an [`ApplyBatch`](crate::ApplyBatch).

use crate::{
    Alarms, Failure, Members,
    checkpoint_term::CheckpointTerm,
    meta::{self, Applied},
    v2_records::V2Records,
    v2_samples::V2Samples,
};
use oxetcd_api::LeaseId;
use oxetcd_auth::AuthStore;
use oxetcd_lease::{LeaseBook, LeaseConfig};
use oxetcd_mvcc::{Compaction, Store};
use oxetcd_storage::Buffer;
use oxetcd_v2::Tree;
use parking_lot::Mutex;
use std::sync::Arc;

/// The replicated state of one member.
pub struct Machine {
    buffer: Arc<Buffer>,
    store: Store,
    leases: Mutex<LeaseBook>,
    pub(crate) checkpoint_term: CheckpointTerm,
    members: Members,
    alarms: Alarms,
    auth: AuthStore,
    v2: Mutex<Tree>,
    v2_samples: Mutex<Option<V2Samples>>,
}

impl Machine {
    /// Loads the state from `buffer`. An interrupted compaction is returned, and must be resumed.
    /// `open_store` is [`Store::open`], or a function that gets the key index from elsewhere.
    ///
    /// # Errors
    /// When it cannot be read, or is damaged.
    pub fn open(
        buffer: Arc<Buffer>,
        leases: LeaseConfig,
        open_store: impl FnOnce(
            Arc<Buffer>,
            &mut dyn FnMut(&[u8], LeaseId),
        ) -> oxetcd_mvcc::Result<(Store, Option<Compaction>)>,
    ) -> Result<(Self, Option<Compaction>), Failure> {
        let mut leases = LeaseBook::open(&buffer, leases)?;
        let (store, compaction) = open_store(buffer.clone(), &mut |key: &[u8], lease: LeaseId| {
            // A lease's record lists no keys, so the attachments are rebuilt from the keys' records. A key
            // may name a lease that no longer exists; that key stays, without an attachment.
            let _ = leases.attach(lease, key);
        })
        .map_err(Failure::Store)?;
        let checkpoint_term = CheckpointTerm::open(&buffer)?;
        let members = Members::open(&buffer)?;
        let alarms = Alarms::open(&buffer)?;
        let auth = AuthStore::open(&buffer)?;
        let v2 = V2Records::in_buffer(&buffer)?.to_tree().map_err(|error| Failure::V2(error.to_string()))?;
        let leases = Mutex::new(leases);
        let v2 = Mutex::new(v2);
        let v2_samples = Mutex::new(None);
        let machine =
            Machine { buffer, store, leases, checkpoint_term, members, alarms, auth, v2, v2_samples };
        Ok((machine, compaction))
    }

    /// The underlying write buffer.
    pub fn buffer(&self) -> &Arc<Buffer> {
        &self.buffer
    }

    /// Keys and values.
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// Leases. The applying thread holds the lock for one operation at a time.
    pub fn leases(&self) -> &Mutex<LeaseBook> {
        &self.leases
    }

    /// Whether the leader of `term` may continue from the stored lease checkpoints. It may only if no member
    /// that runs etcd can have renewed a lease since they were logged.
    pub fn checkpoints_count_in(&self, term: u64) -> bool {
        self.checkpoint_term.counts_in(term)
    }

    /// Members.
    pub fn members(&self) -> &Members {
        &self.members
    }

    /// Alarms.
    pub fn alarms(&self) -> &Alarms {
        &self.alarms
    }

    /// Users and roles.
    pub fn auth(&self) -> &AuthStore {
        &self.auth
    }

    /// The tree of the v2 API.
    pub fn v2(&self) -> &Mutex<Tree> {
        &self.v2
    }

    /// Samples of the v2 tree, if it is in use and an entry has concerned it since this state was opened.
    pub fn v2_samples(&self) -> Option<V2Samples> {
        *self.v2_samples.lock()
    }

    /// Samples `tree`, to which the entry at `log_index` has just been applied.
    pub(crate) fn sample_v2(&self, log_index: u64, tree: &Tree) {
        let mut samples = self.v2_samples.lock();
        *samples = V2Samples::after(*samples, log_index, tree);
    }

    /// The last applied entry.
    ///
    /// # Errors
    /// When the engine cannot be read.
    pub fn applied(&self) -> Result<Applied, Failure> {
        Ok(meta::applied(&self.buffer)?)
    }
}
