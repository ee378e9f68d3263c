//! The machine: all that the log's entries change, and the way to read it. Entries are applied by a [`Turn`](crate::Turn).

use crate::{
    Alarms, Failure, Members,
    meta::{self, Applied},
    v2_records::V2Records,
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
    members: Members,
    alarms: Alarms,
    auth: AuthStore,
    v2: Mutex<Tree>,
}

impl Machine {
    /// Reads the state that `buffer` holds. The compaction beside it is one that was interrupted: it must be
    /// run on.
    ///
    /// # Errors
    /// When it cannot be read, or is damaged.
    pub fn open(buffer: Arc<Buffer>, leases: LeaseConfig) -> Result<(Self, Option<Compaction>), Failure> {
        let mut leases = LeaseBook::open(&buffer, leases)?;
        let (store, compaction) = Store::open(buffer.clone(), &mut |key: &[u8], lease: LeaseId| {
            // A key may name a lease that was revoked by an entry whose deletions came before it.
            let _ = leases.attach(lease, key);
        })
        .map_err(Failure::Store)?;
        let members = Members::open(&buffer)?;
        let alarms = Alarms::open(&buffer)?;
        let auth = AuthStore::open(&buffer)?;
        let v2 = Mutex::new(V2Records::in_buffer(&buffer)?.open().map_err(Failure::V2)?);
        let leases = Mutex::new(leases);
        Ok((Machine { buffer, store, leases, members, alarms, auth, v2 }, compaction))
    }

    /// The write buffer below.
    pub fn buffer(&self) -> &Arc<Buffer> {
        &self.buffer
    }

    /// Keys and values.
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// Leases. The applying thread holds the lock for a whole turn.
    pub fn leases(&self) -> &Mutex<LeaseBook> {
        &self.leases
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

    /// How far the log has been applied.
    ///
    /// # Errors
    /// When the engine cannot be read.
    pub fn applied(&self) -> Result<Applied, Failure> {
        Ok(meta::applied(&self.buffer)?)
    }
}
