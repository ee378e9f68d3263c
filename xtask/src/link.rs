//! A slow network path on loopback: the test kit's relay with a rate, a delay and bounded buffers.

use futures::future::pending;
use oxetcd_testkit::relay::{Connection, Pipe, Relay};
use rustix::net::sockopt::{set_socket_recv_buffer_size, set_socket_send_buffer_size};
use std::{
    fmt, io,
    net::SocketAddr,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    sync::{Mutex, Semaphore, mpsc},
    time::{Instant, sleep_until},
};

const CHUNK_BYTES: usize = 64 << 10;
/// Buffer size of each socket, and of the relay beyond the bytes in transit. The kernel's default buffers
/// would grow to hold a whole response.
const BUFFER_BYTES: usize = 192 << 10;
/// The longest timer delay that the rate limiter compensates for.
const BURST: Duration = Duration::from_millis(50);

#[derive(Clone, Copy)]
pub(crate) struct Link {
    /// In each direction, over all connections.
    pub(crate) bytes_per_s: usize,
    pub(crate) rtt_ms: usize,
}

impl fmt::Display for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} MB/s, {} ms", self.bytes_per_s / 1_000_000, self.rtt_ms)
    }
}

/// The traffic over one [`Link`].
pub(crate) struct Traffic {
    /// Once set, nothing is delivered until then.
    pub(crate) stopped_until: OnceLock<Instant>,
    link: Link,
    moved_bytes: AtomicUsize,
    /// By direction.
    busy_until: [Mutex<Instant>; 2],
}

impl Traffic {
    /// Starts a relay to `server` that runs as long as the runtime does, and returns its address.
    pub(crate) fn start(server: SocketAddr, link: Link) -> (SocketAddr, Arc<Traffic>) {
        let traffic = Arc::new(Traffic {
            stopped_until: OnceLock::new(),
            link,
            moved_bytes: AtomicUsize::new(0),
            busy_until: [Instant::now(); 2].map(Mutex::new),
        });
        let shared = traffic.clone();
        let relay = Relay::start(move |connection| shared.clone().serve(connection));
        relay.set_target(server);
        let address = relay.address();
        tokio::spawn(async move {
            let _relay = relay;
            pending::<()>().await;
        });
        (address, traffic)
    }

    /// The bytes relayed so far, in both directions.
    pub(crate) fn moved_bytes(&self) -> usize {
        self.moved_bytes.load(Relaxed)
    }

    async fn serve(self: Arc<Self>, connection: Connection) {
        if let Ok((requests, responses)) = connection.dial().await {
            // A failed socket shows at the client.
            let _ = tokio::join!(self.carry(0, requests), self.carry(1, responses));
        }
    }

    async fn carry(&self, direction: usize, Pipe { mut from, mut to }: Pipe) -> io::Result<()> {
        set_socket_recv_buffer_size(from.as_ref(), BUFFER_BYTES)?;
        set_socket_send_buffer_size(to.as_ref(), BUFFER_BYTES)?;
        let Link { bytes_per_s, rtt_ms } = self.link;
        let delay = Duration::from_millis(rtt_ms as u64 / 2);
        let room = &Semaphore::new(BUFFER_BYTES + bytes_per_s * rtt_ms / 2000);
        let (wire, mut arriving) = mpsc::unbounded_channel();
        let send = async move {
            let mut buffer = vec![0; CHUNK_BYTES];
            while let Ok(size @ 1..) = from.read(&mut buffer).await {
                let held = room.acquire_many(size as u32).await;
                let mut busy_until = self.busy_until[direction].lock().await;
                let takes = Duration::from_secs_f64(size as f64 / bytes_per_s as f64);
                *busy_until = (*busy_until).max(Instant::now() - BURST) + takes;
                wait_until(*busy_until).await;
                let _ = wire.send((Instant::now() + delay, buffer[..size].to_vec(), held));
            }
            drop(wire);
            pending().await
        };
        let deliver = async {
            while let Some((due, chunk, _held)) = arriving.recv().await {
                wait_until(due).await;
                wait_until(*self.stopped_until.get().unwrap_or(&due)).await;
                to.write_all(&chunk).await?;
                self.moved_bytes.fetch_add(chunk.len(), Relaxed);
            }
            to.shutdown().await
        };
        tokio::select! { ended = deliver => ended, never = send => never }
    }
}

/// Sleeps until `time`. Returns at once for a past time, which a timer would round up to the next
/// millisecond.
async fn wait_until(time: Instant) {
    if time > Instant::now() {
        sleep_until(time).await;
    }
}
