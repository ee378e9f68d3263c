//! The load generator: concurrent clients fed by one bounded queue.
//!
//! A pacer sends tickets to the queue, and a client writes one key per ticket. When the queue closes, the
//! clients drain it. A slow cluster therefore lowers the throughput instead of building a backlog.

use super::stats::Stats;
use oxetcd_api::etcdserverpb::PutRequest;
use oxetcd_client::Client;
use std::{
    cell::{Cell, RefCell},
    rc::Rc,
    time::Duration,
};
use tokio::{
    sync::{Mutex, mpsc},
    task::JoinSet,
    time::Instant,
};

/// The timeout of one write.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);

/// Scatters sequence numbers over 64 bits. It is odd, so the mapping is injective (Fibonacci hashing).
const SPREAD: u64 = 0x9e37_79b9_7f4a_7c15;

/// The prefix and sizes of the generated keys.
pub(super) struct Shape {
    prefix: Vec<u8>,
    /// The key length without the prefix.
    key_bytes: usize,
    value_bytes: usize,
    /// The number of keys generated.
    count: Cell<u64>,
}

/// The running writer tasks.
pub(super) struct Writers {
    tickets: mpsc::Sender<()>,
    tasks: JoinSet<()>,
    stats: Rc<RefCell<Stats>>,
    start: Instant,
}

impl Writers {
    /// Starts one writer per client. `written` is called after each write.
    pub(super) fn start(clients: Vec<Client>, shape: Shape, written: impl Fn() + 'static) -> Self {
        let (sender, receiver) = mpsc::channel(clients.len().max(1));
        let receiver = Rc::new(Mutex::new(receiver));
        let shape = Rc::new(shape);
        let written = Rc::new(written);
        let stats = Rc::new(RefCell::new(Stats::default()));
        let mut tasks = JoinSet::new();
        for client in clients {
            let client = client.with_timeout(WRITE_TIMEOUT);
            let receiver = receiver.clone();
            let shape = shape.clone();
            let written = written.clone();
            let stats = stats.clone();
            tasks.spawn_local(async move {
                let next = async || receiver.lock().await.recv().await;
                while next().await.is_some() {
                    let start = Instant::now();
                    let result = client.put(shape.request()).await;
                    match result {
                        Ok(_) => stats.borrow_mut().succeeded(start.elapsed()),
                        Err(error) => stats.borrow_mut().failed(error.to_string()),
                    }
                    written();
                }
            });
        }
        Writers { tickets: sender, tasks, stats, start: Instant::now() }
    }

    /// Queues one write; waits while the queue is full.
    pub(super) async fn write_one(&self) {
        // The writers hold the receiver, and outlive this sender.
        let _ = self.tickets.send(()).await;
    }

    /// Waits for the queued writes, and returns their statistics and the elapsed time.
    pub(super) async fn finish(self) -> (Stats, Duration) {
        let Writers { tickets, mut tasks, stats, start } = self;
        drop(tickets);
        while tasks.join_next().await.is_some() {}
        (stats.take(), start.elapsed())
    }
}

impl Shape {
    pub(super) fn new(prefix: &[u8], key_bytes: usize, value_bytes: usize) -> Self {
        Shape { prefix: prefix.to_vec(), key_bytes, value_bytes, count: Cell::new(0) }
    }

    fn request(&self) -> PutRequest {
        let mut key = self.prefix.clone();
        let number = self.count.replace(self.count.get() + 1);
        key.extend_from_slice(&number.wrapping_mul(SPREAD).to_be_bytes());
        key.resize(self.prefix.len() + self.key_bytes, 0);
        PutRequest { key: key.into(), value: vec![0; self.value_bytes].into(), ..PutRequest::default() }
    }
}
