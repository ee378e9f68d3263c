//! The load generator: many closed-loop clients.
//!
//! The clients are spread over a few threads, each with its own runtime. A client never changes thread, so the threads
//! share only the request counter. Measuring starts when all clients are connected.

use super::sample::Sample;
use crate::target::Target;
use anyhow::{Context, Result, anyhow};
use futures::future::try_join_all;
use std::{
    sync::{
        Barrier, Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    thread,
    time::Instant,
};
use tonic::{Status, transport::Channel};

/// The number of clients, connections and requests.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Load {
    pub(crate) clients: usize,
    /// Connections that the clients share.
    pub(crate) connections: usize,
    /// Requests of all clients together.
    pub(crate) total: usize,
}

/// One client of a scenario.
pub(crate) trait Client {
    /// Sends request number `ticket` and waits for its response.
    async fn call(&mut self, ticket: usize) -> Result<(), Status>;
}

/// The results of the threads.
#[derive(Default)]
struct Collected {
    latencies_us: Vec<u32>,
    errors: usize,
    first_error: Option<String>,
}

/// Drives `target` with `load`; `client` makes client number `n` over a connection.
pub(crate) fn drive<C: Client>(
    target: &Target,
    threads: usize,
    load: Load,
    client: impl AsyncFn(Channel, usize) -> Result<C> + Sync,
) -> Result<Sample> {
    let threads = threads.min(load.connections).max(1);
    let next = AtomicUsize::new(0);
    let collected = Mutex::new(Collected::default());
    let (ready, go) = (Barrier::new(threads + 1), Barrier::new(threads + 1));
    let work = |thread: usize| -> Result<()> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let clients = runtime.block_on(connect(target, load, thread, threads, &client));
        // A failed thread must still reach the barriers, or the others would wait forever.
        ready.wait();
        go.wait();
        let runs = clients?.into_iter().map(|client| send(client, &next, load.total));
        let parts = runtime.block_on(futures::future::join_all(runs));
        let mut all = collected.lock().map_err(|_| anyhow!("a client panicked"))?;
        for part in parts {
            all.latencies_us.extend(part.latencies_us);
            all.errors += part.errors;
            all.first_error = all.first_error.take().or(part.first_error);
        }
        Ok(())
    };
    let work = &work;
    let (wall, cpu_us) = thread::scope(|scope| -> Result<_> {
        let workers: Vec<_> = (0..threads).map(|thread| scope.spawn(move || work(thread))).collect();
        ready.wait();
        let meter = Meter::start(target);
        go.wait();
        for worker in workers {
            worker.join().map_err(|_| anyhow!("a client panicked"))??;
        }
        meter.stop()
    })?;
    let mut all = collected.into_inner().map_err(|_| anyhow!("a client panicked"))?;
    all.latencies_us.sort_unstable();
    Ok(Sample {
        requests: all.latencies_us.len(),
        errors: all.errors,
        first_error: all.first_error,
        wall,
        latencies_us: all.latencies_us,
        cpu_us,
        rss_kib: target.peak_rss_kib()?,
        greedy_rate: None,
    })
}

/// Makes the clients of one thread.
async fn connect<C: Client>(
    target: &Target,
    load: Load,
    thread: usize,
    threads: usize,
    client: &impl AsyncFn(Channel, usize) -> Result<C>,
) -> Result<Vec<C>> {
    let mut clients = Vec::new();
    for connection in (thread..load.connections).step_by(threads) {
        let channel = target.connect().await?;
        let numbers = (connection..load.clients).step_by(load.connections);
        clients.extend(try_join_all(numbers.map(|number| client(channel.clone(), number))).await?);
    }
    Ok(clients)
}

/// Sends requests one after the other until all clients together have sent `total`.
async fn send<C: Client>(mut client: C, next: &AtomicUsize, total: usize) -> Collected {
    let mut own = Collected::default();
    loop {
        let ticket = next.fetch_add(1, Ordering::Relaxed);
        if ticket >= total {
            return own;
        }
        let start = Instant::now();
        let answer = client.call(ticket).await;
        own.latencies_us.push(u32::try_from(start.elapsed().as_micros()).unwrap_or(u32::MAX));
        if let Err(status) = answer {
            own.errors += 1;
            own.first_error.get_or_insert_with(|| format!("{:?} {}", status.code(), status.message()));
        }
    }
}

/// Measures wall time and the server's CPU time.
pub(crate) struct Meter<'a> {
    target: &'a Target,
    start: Instant,
    cpu_us: Option<u64>,
}

impl<'a> Meter<'a> {
    /// Starts measuring.
    pub(crate) fn start(target: &'a Target) -> Self {
        target.reset_peak();
        let cpu_us = target.cpu_us().ok().flatten();
        Meter { target, start: Instant::now(), cpu_us }
    }

    /// Stops measuring. The CPU time is `None` when the server's pid is unknown.
    pub(crate) fn stop(self) -> Result<(std::time::Duration, Option<u64>)> {
        let wall = self.start.elapsed();
        let now_us = self.target.cpu_us().context("the server exited under load")?;
        Ok((wall, now_us.zip(self.cpu_us).map(|(now, before)| now.saturating_sub(before))))
    }
}
