//! The table of known peers, shared by the sending side and the HTTP handler.

use crate::{common::Common, host::PeerObserver, peer::Peer, status::Id, tasks::Extent};
use parking_lot::RwLock;
use std::{collections::HashMap, sync::Arc};
use tokio::runtime::Handle;

/// Most senders that are not members but are kept in mind: whoever knows the cluster's id can make one.
const STRANGERS: usize = 64;

pub(crate) struct Inner {
    pub(crate) common: Arc<Common>,
    runtime: Handle,
    pub(crate) table: RwLock<Table>,
}

#[derive(Default)]
pub(crate) struct Table {
    pub(crate) stopped: bool,
    pub(crate) members: HashMap<u64, Arc<Peer>>,
    pub(crate) strangers: HashMap<u64, Arc<Peer>>,
}

impl Inner {
    pub(crate) fn new(common: Arc<Common>, runtime: Handle) -> Inner {
        Inner { common, runtime, table: RwLock::default() }
    }

    pub(crate) fn peer(&self, id: u64) -> Option<Arc<Peer>> {
        self.table.read().members.get(&id).cloned()
    }

    /// Who wants to know about traffic with `id`: nobody, if that is anybody.
    pub(crate) fn observer(&self, id: Option<u64>) -> Arc<dyn PeerObserver> {
        let peer = id.and_then(|id| self.known(id));
        peer.map_or_else(|| Arc::new(()) as Arc<dyn PeerObserver>, |peer| peer.observer.clone())
    }

    /// A member, or somebody else who is kept in mind.
    pub(crate) fn known(&self, id: u64) -> Option<Arc<Peer>> {
        let table = self.table.read();
        table.members.get(&id).or_else(|| table.strangers.get(&id)).cloned()
    }

    /// Keeps somebody in mind who is not known as a member but says where it can be reached.
    pub(crate) fn add_stranger(&self, id: u64, urls: &[String]) {
        let known = |table: &Table| table.members.contains_key(&id) || table.strangers.contains_key(&id);
        if id == self.common.id || known(&self.table.read()) || self.common.host.is_removed(id) {
            return;
        }
        let mut table = self.table.write();
        if table.stopped || known(&table) || table.strangers.len() >= STRANGERS {
            return;
        }
        table.strangers.insert(id, self.start(id, urls, Extent::PostsOnly));
        drop(table);
        tracing::info!(peer = %Id(id), urls = urls.join(","), "somebody who is not known yet can be answered");
    }

    pub(crate) fn runtime(&self) -> &Handle {
        &self.runtime
    }

    pub(crate) fn start(&self, id: u64, urls: &[String], extent: Extent) -> Arc<Peer> {
        Peer::start(&self.common, &self.runtime, id, urls, extent)
    }
}
