//! Who is behind a connection, and what it has asked for.

use crate::ClientId;
use parking_lot::Mutex;
use std::{
    net::SocketAddr,
    sync::{Arc, atomic::AtomicU64},
};

/// Counters of calls.
#[derive(Debug, Default)]
pub struct CallCounts {
    /// Unary calls, and messages on streams.
    pub requests: AtomicU64,
    /// The requests that were refused.
    pub refusals: AtomicU64,
    /// The bytes of the requests.
    pub received_bytes: AtomicU64,
    /// The bytes of the responses.
    pub sent_bytes: AtomicU64,
}

/// The client of a connection. Holding it does not keep the connection's account open.
#[derive(Debug)]
pub struct ConnectionInfo {
    /// Differs from that of all other connections.
    pub id: u64,
    /// The client's address; `None` on a unix socket.
    pub address: Option<SocketAddr>,
    /// The connection's calls.
    pub counts: CallCounts,
    /// The user, and the identity in the fair queues: that of the user, or else of this connection alone.
    client: Mutex<(Option<Arc<str>>, ClientId)>,
}

impl ConnectionInfo {
    pub(super) fn new(id: u64, address: Option<SocketAddr>) -> Self {
        ConnectionInfo {
            id,
            address,
            counts: CallCounts::default(),
            client: Mutex::new((None, ClientId::of(id))),
        }
    }

    /// The latest user that the connection's calls have named.
    pub fn user(&self) -> Option<Arc<str>> {
        self.client.lock().0.clone()
    }

    /// Records the user of a call. From now on, the connection waits for memory together with that user's others.
    pub fn set_user(&self, user: &Arc<str>) {
        let mut client = self.client.lock();
        if client.0.as_ref() != Some(user) {
            *client = (Some(user.clone()), ClientId::of(user));
        }
    }

    pub(super) fn client(&self) -> ClientId {
        self.client.lock().1
    }
}
