//! The closed-loop load generator, whose clients each wait for a response before they send again, and the
//! measurement of a load.
//!
//! The clients are spread over a few threads, each with its own runtime. A client never changes thread, so
//! the threads share only the request counter. Measuring starts when all clients are connected.

use crate::{
    paced::Waits,
    target::{MAX_RESPONSE_BYTES, Target, runtime},
};
use anyhow::{Context, Result};
use futures::future::try_join_all;
use oxetcd_grpc::etcdserverpb::kv_client::KvClient;
use std::{
    sync::{
        Barrier,
        atomic::{AtomicUsize, Ordering},
    },
    thread,
    time::{Duration, Instant},
};
use tonic::transport::Channel;

/// The size of a closed-loop load.
#[derive(Clone, Copy)]
pub(super) struct Load {
    pub(super) clients: usize,
    /// Connections that the clients share.
    pub(super) connections: usize,
    /// Requests of all clients together.
    pub(super) requests: usize,
}

pub(super) struct Client {
    pub(super) kv: KvClient<Channel>,
    /// Its number among the clients.
    pub(super) number: usize,
    /// For conditional updates: the revision at which this client has last seen its key.
    pub(super) revision: i64,
}

/// The figures of one load.
pub(super) struct Sample {
    pub(super) waits: Waits,
    /// Requests per second.
    pub(super) rate: f64,
    pub(super) cpu_per_request_us: f64,
    pub(super) peak_memory_mib: f64,
    /// Successful requests per second of a greedy client that ran meanwhile.
    pub(super) greedy_rate: Option<f64>,
}

/// Measures the time of a load, and the CPU time and memory that the members use for it.
pub(super) struct Meter<'a> {
    target: &'a Target,
    cpu_before: Duration,
    began: Instant,
}

impl<'a> Meter<'a> {
    pub(super) fn start(target: &'a Target) -> Result<Self> {
        target.reset_peak();
        Ok(Meter { target, cpu_before: target.cpu_time()?, began: Instant::now() })
    }

    pub(super) fn stop(self, waits: Waits) -> Result<Sample> {
        let requests = waits.all.len() as f64;
        Ok(Sample {
            waits,
            rate: requests / self.began.elapsed().as_secs_f64(),
            cpu_per_request_us: (self.target.cpu_time()? - self.cpu_before).as_secs_f64() * 1e6 / requests,
            peak_memory_mib: self.target.peak_memory_mib()?,
            greedy_rate: None,
        })
    }
}

/// Puts `target` under `load`. `send` sends the request with a given number, and checks its response.
///
/// The first failed request ends the load with an error.
pub(super) fn drive(
    target: &Target,
    threads: usize,
    load: Load,
    send: impl AsyncFn(&mut Client, usize) -> Result<()> + Sync,
) -> Result<Sample> {
    let threads = threads.clamp(1, load.connections);
    let next = AtomicUsize::new(0);
    let run_client = async |mut client: Client| {
        let mut waits = Waits::default();
        loop {
            let number = next.fetch_add(1, Ordering::Relaxed);
            if number >= load.requests {
                return anyhow::Ok(waits);
            }
            let began = Instant::now();
            let outcome = send(&mut client, number).await;
            outcome.with_context(|| format!("request {number} of {} failed", load.requests))?;
            waits.record(began, began.elapsed(), &Ok(()));
        }
    };
    let barrier = Barrier::new(threads + 1);
    let run_thread = |thread: usize| {
        let connected = runtime().and_then(|runtime| {
            let connections = (thread..load.connections).step_by(threads);
            Ok((runtime.block_on(connect(target, load, connections))?, runtime))
        });
        // A thread that has failed must still wait twice, or the others would wait forever.
        barrier.wait();
        barrier.wait();
        let (clients, runtime) = connected?;
        runtime.block_on(try_join_all(clients.into_iter().map(&run_client)))
    };
    thread::scope(|scope| {
        let run_thread = &run_thread;
        let workers: Vec<_> = (0..threads).map(|thread| scope.spawn(move || run_thread(thread))).collect();
        // The meter starts after all clients have connected, and before any of them sends.
        barrier.wait();
        let meter = Meter::start(target);
        barrier.wait();
        let mut waits = Waits::default();
        for worker in workers {
            waits = worker.join().expect("a client has panicked")?.into_iter().fold(waits, Waits::merge);
        }
        meter?.stop(waits)
    })
}

/// Opens the connections with these numbers, and returns the clients that use them.
async fn connect(
    target: &Target,
    load: Load,
    connections: impl Iterator<Item = usize>,
) -> Result<Vec<Client>> {
    let mut clients = Vec::new();
    for connection in connections {
        let kv = KvClient::new(target.connect().await?).max_decoding_message_size(MAX_RESPONSE_BYTES);
        for number in (connection..load.clients).step_by(load.connections) {
            clients.push(Client { kv: kv.clone(), number, revision: 0 });
        }
    }
    Ok(clients)
}
