//! The table of known peers, shared by the sending side and the HTTP handler.

use crate::{common::Common, host::PeerObserver, peer::Peer, status::Id, tasks::Extent};
use parking_lot::RwLock;
use std::{collections::HashMap, sync::Arc};
use tokio::runtime::Handle;

/// The most senders outside the membership that are tracked. It is limited because any client that knows the
/// cluster id can add one.
const MAX_REMOTES: usize = 64;

/// The peers of one transport, and what is needed to start more.
pub(crate) struct Registry {
    pub(crate) common: Arc<Common>,
    runtime: Handle,
    pub(crate) table: RwLock<Table>,
}

#[derive(Default)]
pub(crate) struct Table {
    pub(crate) stopped: bool,
    pub(crate) members: HashMap<u64, Arc<Peer>>,
    /// Senders that are not known members, but have advertised their URLs.
    pub(crate) remotes: HashMap<u64, Arc<Peer>>,
}

impl Table {
    /// The member or tracked sender with this id.
    pub(crate) fn known(&self, id: u64) -> Option<&Arc<Peer>> {
        self.members.get(&id).or_else(|| self.remotes.get(&id))
    }
}

impl Registry {
    pub(crate) fn new(common: Arc<Common>, runtime: Handle) -> Registry {
        Registry { common, runtime, table: RwLock::default() }
    }

    pub(crate) fn peer(&self, id: u64) -> Option<Arc<Peer>> {
        self.table.read().members.get(&id).cloned()
    }

    /// The observer of traffic with `id`; a no-op if `id` is unknown.
    pub(crate) fn observer(&self, id: Option<u64>) -> Arc<dyn PeerObserver> {
        let peer = id.and_then(|id| self.known(id));
        peer.map_or_else(|| Arc::new(()) as Arc<dyn PeerObserver>, |peer| peer.observer.clone())
    }

    /// A member, or a tracked non-member.
    pub(crate) fn known(&self, id: u64) -> Option<Arc<Peer>> {
        self.table.read().known(id).cloned()
    }

    /// Tracks a sender that is not a known member but advertises its URLs.
    pub(crate) fn add_remote(&self, id: u64, urls: &[String]) {
        let known = |table: &Table| table.known(id).is_some();
        if id == self.common.id || known(&self.table.read()) || self.common.host.is_removed(id) {
            return;
        }
        let mut table = self.table.write();
        if table.stopped || known(&table) || table.remotes.len() >= MAX_REMOTES {
            return;
        }
        table.remotes.insert(id, self.start(id, urls, Extent::PostsOnly));
        drop(table);
        tracing::info!(peer = %Id(id), urls = urls.join(","), "tracking a peer that is not yet a known member");
    }

    pub(crate) fn runtime(&self) -> &Handle {
        &self.runtime
    }

    pub(crate) fn start(&self, id: u64, urls: &[String], extent: Extent) -> Arc<Peer> {
        Peer::start(&self.common, &self.runtime, id, urls, extent)
    }
}
