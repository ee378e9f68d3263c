//! A wire between two members that a test can spoil: it is slow, or breaks at a chosen byte, or swallows what
//! goes in.

use oxetcd_testkit::relay::{Connection, Pipe, Relay};
use parking_lot::Mutex;
use std::{
    collections::VecDeque,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// What becomes of one connection.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Fate {
    /// Everything passes.
    Good,
    /// The connection breaks after this many bytes from the dialer.
    BreaksAfterAsked(u64),
    /// The connection breaks after this many bytes to the dialer, so the request has arrived.
    BreaksAfterAnswered(u64),
    /// Forwards this many bytes to the dialed side, then silently drops the rest.
    Swallows(u64),
}

/// A listener that passes everything on to another one.
pub(crate) struct Wire {
    relay: Relay,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    /// Faults planned for the next connections. Later connections work normally.
    fates: Mutex<VecDeque<Fate>>,
    /// Rate limit of each direction, in bytes per second; 0 is unlimited.
    per_second: AtomicU64,
    connections: AtomicUsize,
    is_firewalled: AtomicBool,
}

impl Wire {
    /// Starts a relay to `to`.
    pub(crate) async fn to(to: SocketAddr) -> Wire {
        let shared = Arc::new(Shared::default());
        let accepting = shared.clone();
        let relay = Relay::start(move |connection| {
            accepting.connections.fetch_add(1, Ordering::Relaxed);
            accepting.clone().join(connection)
        });
        relay.set_target(to);
        Wire { relay, shared }
    }

    pub(crate) fn urls(&self) -> Vec<String> {
        vec![format!("http://{}", self.relay.address())]
    }

    /// Plans the faults of the next connections, in order.
    pub(crate) fn spoil(&self, fates: impl IntoIterator<Item = Fate>) {
        *self.shared.fates.lock() = fates.into_iter().collect();
    }

    /// Limits the rate of each direction, in bytes per second.
    pub(crate) fn slow_down(&self, per_second: u64) {
        self.shared.per_second.store(per_second, Ordering::Relaxed);
    }

    /// From now on nothing passes, not even the end of a connection. The dialed side can still write.
    pub(crate) fn drop_everything(&self) {
        self.shared.is_firewalled.store(true, Ordering::Relaxed);
    }

    /// Lets new connections pass again.
    pub(crate) fn reopen(&self) {
        self.shared.is_firewalled.store(false, Ordering::Relaxed);
    }

    /// How many connections there were.
    pub(crate) fn connections(&self) -> usize {
        self.shared.connections.load(Ordering::Relaxed)
    }
}

impl Shared {
    async fn join(self: Arc<Self>, connection: Connection) {
        let fate = self.fates.lock().pop_front().unwrap_or(Fate::Good);
        let Ok((requests, responses)) = connection.dial().await else { return };
        let (asked, answered, swallowed) = match fate {
            Fate::Good => (u64::MAX, u64::MAX, u64::MAX),
            Fate::BreaksAfterAsked(bytes) => (bytes, u64::MAX, u64::MAX),
            Fate::BreaksAfterAnswered(bytes) => (u64::MAX, bytes, u64::MAX),
            Fate::Swallows(bytes) => (u64::MAX, u64::MAX, bytes),
        };
        // Whichever direction ends takes the other with it.
        tokio::select! {
            () = self.pass(requests, asked, swallowed) => {}
            () = self.pass(responses, answered, u64::MAX) => {}
        }
    }

    /// Reads up to `most` bytes, and forwards only the first `heard` of them.
    async fn pass(&self, Pipe { mut from, mut to }: Pipe, mut most: u64, mut heard: u64) {
        let mut buffer = vec![0; 16 << 10];
        while most > 0 {
            let room = buffer.len().min(usize::try_from(most).unwrap_or(usize::MAX));
            let read = from.read(&mut buffer[..room]).await;
            if self.is_firewalled.load(Ordering::Relaxed) {
                return std::future::pending().await;
            }
            let Ok(length @ 1..) = read else { return };
            most -= length as u64;
            let passed = length.min(usize::try_from(heard).unwrap_or(usize::MAX));
            heard -= passed as u64;
            if to.write_all(&buffer[..passed]).await.is_err() {
                return;
            }
            let per_second = self.per_second.load(Ordering::Relaxed);
            if per_second > 0 {
                tokio::time::sleep(Duration::from_secs_f64(length as f64 / per_second as f64)).await;
            }
        }
    }
}
