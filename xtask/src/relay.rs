//! A network path on loopback: a TCP relay with a rate, a delay and bounded buffers, which can be stopped.

use futures::future::pending;
use std::{
    fmt, io,
    net::{Ipv4Addr, SocketAddr},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{
        TcpSocket, TcpStream,
        tcp::{ReadHalf, WriteHalf},
    },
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

/// Runs as long as the runtime does.
pub(crate) struct Relay {
    pub(crate) address: SocketAddr,
    /// Once set, nothing is delivered until then.
    pub(crate) stopped_until: OnceLock<Instant>,
    link: Link,
    moved_bytes: AtomicUsize,
    /// By direction.
    busy_until: [Mutex<Instant>; 2],
}

impl Relay {
    pub(crate) fn start(server: SocketAddr, link: Link) -> io::Result<Arc<Relay>> {
        let socket = socket()?;
        socket.bind((Ipv4Addr::LOCALHOST, 0).into())?;
        let listener = socket.listen(128)?;
        let relay = Arc::new(Relay {
            address: listener.local_addr()?,
            stopped_until: OnceLock::new(),
            link,
            moved_bytes: AtomicUsize::new(0),
            busy_until: [Instant::now(); 2].map(Mutex::new),
        });
        let shared = relay.clone();
        tokio::spawn(async move {
            while let Ok((near, _)) = listener.accept().await {
                tokio::spawn(shared.clone().connect(near, server));
            }
        });
        Ok(relay)
    }

    /// The bytes relayed so far, in both directions.
    pub(crate) fn moved_bytes(&self) -> usize {
        self.moved_bytes.load(Relaxed)
    }

    async fn connect(self: Arc<Self>, mut near: TcpStream, server: SocketAddr) -> io::Result<()> {
        let mut far = socket()?.connect(server).await?;
        near.set_nodelay(true)?;
        far.set_nodelay(true)?;
        let near = near.split();
        let far = far.split();
        let (up, down) = tokio::join!(self.carry(0, near.0, far.1), self.carry(1, far.0, near.1));
        up.and(down)
    }

    async fn carry(&self, direction: usize, mut from: ReadHalf<'_>, mut to: WriteHalf<'_>) -> io::Result<()> {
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

fn socket() -> io::Result<TcpSocket> {
    let socket = TcpSocket::new_v4()?;
    socket.set_recv_buffer_size(BUFFER_BYTES as u32)?;
    socket.set_send_buffer_size(BUFFER_BYTES as u32)?;
    Ok(socket)
}
