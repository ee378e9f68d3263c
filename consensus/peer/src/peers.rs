//! All other members, as raft and the server see them.

use crate::{
    common::{Common, PeerConfig},
    handler::{self, PeerBody},
    host::PeerHost,
    status::Id,
    stream_kind::Kind,
    table::{Registry, Table},
    tasks::Extent,
};
use bytes::Bytes;
use http::{Request, Response};
use http_body::Body;
use oxetcd_consensus::{
    Transport,
    raftpb::{Message, MessageType},
};
use smallvec::SmallVec;
use std::{fmt, sync::Arc, task::Waker, time::Instant};
use tokio::runtime::Handle;

/// The transport to all other members. Clones share their state.
///
/// All methods except [`Peers::handle`] return at once, and may be called from any thread. Tasks on the
/// runtime do the network I/O.
#[derive(Clone)]
pub struct Peers {
    registry: Arc<Registry>,
}

impl Peers {
    /// Creates a transport without peers. The tasks of the peers that are added later run on `runtime`.
    pub fn new(config: PeerConfig, host: Arc<dyn PeerHost>, runtime: Handle) -> Peers {
        let common = Arc::new(Common::new(config, host));
        Peers { registry: Arc::new(Registry::new(common, runtime)) }
    }

    /// Adds a peer and connects to it. Does nothing for a known peer or for this member.
    pub fn add(&self, id: u64, urls: &[String]) {
        let registry = &self.registry;
        if id == registry.common.id {
            return;
        }
        let mut table = registry.table.write();
        if table.stopped || table.members.contains_key(&id) {
            return;
        }
        if let Some(remote) = table.remotes.remove(&id) {
            remote.stop();
        }
        table.members.insert(id, registry.start(id, urls, Extent::Full));
        drop(table);
        tracing::info!(peer = %Id(id), urls = urls.join(","), "peer added");
    }

    /// Updates a peer's URLs. Does nothing for an unknown peer.
    pub fn update(&self, id: u64, urls: &[String]) {
        if let Some(peer) = self.registry.peer(id) {
            peer.urls.replace(urls);
            tracing::info!(peer = %Id(id), urls = urls.join(","), "peer updated");
        }
    }

    /// Removes a peer and closes its connections.
    pub fn remove(&self, id: u64) {
        let removed = {
            let mut table = self.registry.table.write();
            [table.members.remove(&id), table.remotes.remove(&id)]
        };
        for peer in removed.into_iter().flatten() {
            peer.stop();
            tracing::info!(peer = %Id(id), "peer removed");
        }
    }

    /// The ids of all peers.
    pub fn ids(&self) -> Vec<u64> {
        self.registry.table.read().members.keys().copied().collect()
    }

    /// The URL at which this member answers `id`, which may be a sender that is no known member.
    pub fn url_of(&self, id: u64) -> Option<String> {
        let table = self.registry.table.read();
        let peer = table.known(id)?;
        peer.urls.pick().map(|url| url.to_string())
    }

    /// Since when a peer has been active; `None` if it is inactive.
    pub fn active_since(&self, id: u64) -> Option<Instant> {
        self.registry.peer(id)?.status.active_since()
    }

    /// Whether a peer holds a stream that it has opened to this member, which shows that it can reach this
    /// member's URLs.
    pub fn is_dialed_by(&self, id: u64) -> bool {
        self.registry.peer(id).is_some_and(|peer| peer.outbox(Kind::Message).has_link())
    }

    /// Whether a member reads entries of the v2 API; `None` until it says so.
    pub fn reads_v2(&self, id: u64) -> Option<bool> {
        self.registry.peer(id)?.ability.reads_v2()
    }

    /// Whether a member's latest headers [declare fast failover](PeerHost::declares_failover).
    pub fn declares_failover(&self, id: u64) -> bool {
        self.registry.peer(id).is_some_and(|peer| peer.ability.declares_failover())
    }

    /// Stops all peers permanently. Streams end cleanly, so that the listener can stop.
    pub fn stop(&self) {
        let table = {
            let mut table = self.registry.table.write();
            std::mem::replace(&mut *table, Table { stopped: true, ..Table::default() })
        };
        for peer in table.members.into_values().chain(table.remotes.into_values()) {
            peer.stop();
        }
    }

    /// Handles a request for a path under `/raft`.
    pub async fn handle<B>(&self, request: Request<B>) -> Response<PeerBody>
    where
        B: Body<Data = Bytes> + Send + Unpin,
        B::Error: fmt::Display + Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        handler::handle(&self.registry, request).await
    }

    /// Sends messages, each to the member in its `to`.
    pub fn send(&self, messages: Vec<Message>) {
        if messages.is_empty() {
            return;
        }
        // The stream writers are woken only after all messages are queued, so that they write them together.
        let mut wakers = SmallVec::<Waker, 8>::new();
        let superseded = superseded(&messages);
        let table = self.registry.table.read();
        for (message, superseded) in messages.into_iter().zip(superseded) {
            if superseded {
                continue;
            }
            let to = message.to();
            match table.known(to) {
                Some(peer) => wakers.extend(peer.send(message)),
                None if message.r#type() == MessageType::MsgSnap => {
                    self.registry.common.host.snapshot_sent(to, false);
                }
                None => {
                    tracing::debug!(to = %Id(to), "dropped message to unknown peer");
                    if message.r#type() == MessageType::MsgProp {
                        self.registry.common.host.undelivered(message);
                    }
                }
            }
        }
        drop(table);
        for waker in wakers {
            waker.wake();
        }
    }
}

impl Transport for Peers {
    fn send(&mut self, messages: Vec<Message>) {
        Peers::send(self, messages);
    }
}

/// Marks the append acknowledgements that a later one in the same batch makes redundant.
fn superseded(messages: &[Message]) -> SmallVec<bool, 16> {
    let mut confirmed = SmallVec::<(u64, u64, u64), 8>::new();
    let mut superseded: SmallVec<bool, 16> = std::iter::repeat_n(false, messages.len()).collect();
    for (message, superseded) in messages.iter().zip(superseded.iter_mut()).rev() {
        if message.r#type() == MessageType::MsgAppResp && !message.reject() {
            let to = message.to();
            let term = message.term();
            let index = message.index();
            *superseded = confirmed.iter().any(|later| (later.0, later.1) == (to, term) && later.2 >= index);
            if !*superseded {
                confirmed.push((to, term, index));
            }
        }
    }
    superseded
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(kind: MessageType, to: u64, index: u64, reject: bool) -> Message {
        let to = Some(to);
        let index = Some(index);
        let reject = Some(reject);
        Message { r#type: Some(kind.into()), to, index, reject, ..Default::default() }
    }

    #[test]
    fn superseded_append_acks_are_dropped() {
        use MessageType::{MsgAppResp, MsgHeartbeatResp};
        let messages = [
            message(MsgAppResp, 1, 7, false),
            message(MsgAppResp, 1, 7, true),
            message(MsgHeartbeatResp, 1, 0, false),
            message(MsgAppResp, 2, 7, false),
            message(MsgAppResp, 1, 9, false),
            message(MsgAppResp, 1, 8, false),
        ];
        assert_eq!(superseded(&messages).as_slice(), [true, false, false, false, false, false]);
    }
}
