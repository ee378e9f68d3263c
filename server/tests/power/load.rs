//! Clients that write continuously, and track the highest acknowledged revision.

use crate::support::Server;
use fastrand::Rng;
use oxetcd_api::etcdserverpb::PutRequest;
use oxetcd_grpc::etcdserverpb::kv_client::KvClient;
use std::time::Duration;
use tokio::{sync::watch, task::JoinSet};
use tonic::transport::Channel;

const WRITERS: u64 = 8;
/// Writes between two cuts, at least.
const WRITES_A_CUT: i64 = 50;
const PATIENCE: Duration = Duration::from_secs(120);
const KEYS_PER_WRITER: usize = 50;
/// The pause between most writers' puts. It limits the data that each cut must copy.
const THINKS: Duration = Duration::from_millis(10);

/// Clients under way; they end when this is dropped.
pub(crate) struct Load {
    acknowledged: watch::Sender<i64>,
    is_running: watch::Sender<bool>,
    _writers: JoinSet<()>,
}

impl Load {
    pub(crate) async fn start(server: &Server, seed: u64) -> Load {
        let acknowledged = watch::Sender::new(0);
        let is_running = watch::Sender::new(false);
        let mut writers = JoinSet::new();
        for writer in 0..WRITERS {
            let client = KvClient::new(connect(server).await);
            let rng = Rng::with_seed(seed * WRITERS + writer);
            writers.spawn(write(client, writer, rng, acknowledged.clone(), is_running.subscribe()));
        }
        Load { acknowledged, is_running, _writers: writers }
    }

    /// Lets the clients write, and waits until they have for a while.
    pub(crate) async fn resume(&self) {
        let goal = self.acknowledged() + WRITES_A_CUT;
        let mut acknowledged = self.acknowledged.subscribe();
        self.is_running.send_replace(true);
        let reached = tokio::time::timeout(PATIENCE, acknowledged.wait_for(|revision| *revision >= goal));
        assert!(reached.await.is_ok(), "the member takes no writes");
    }

    /// Holds the clients while a copy is judged: their writes would only make the next copy larger.
    pub(crate) fn pause(&self) {
        self.is_running.send_replace(false);
    }

    /// The highest acknowledged revision.
    pub(crate) fn acknowledged(&self) -> i64 {
        *self.acknowledged.borrow()
    }
}

pub(crate) async fn connect(server: &Server) -> Channel {
    Channel::from_shared(server.url()).expect("a URL").connect().await.expect("the server listens")
}

async fn write(
    mut client: KvClient<Channel>,
    writer: u64,
    mut rng: Rng,
    acknowledged: watch::Sender<i64>,
    mut is_running: watch::Receiver<bool>,
) {
    while is_running.wait_for(|is_running| *is_running).await.is_ok() {
        // Mix the sizes, because engines store large and small values differently.
        let bytes = match rng.usize(..100) {
            0 => 300_000,
            1..10 => 20_000 + rng.usize(..20_000),
            10..50 => 2_000 + rng.usize(..8_000),
            _ => rng.usize(..500),
        };
        let key = format!("{writer}/{}", rng.usize(..KEYS_PER_WRITER));
        // On a busy machine a put may time out.
        if let Some(revision) = put(&mut client, key, bytes, &mut rng).await {
            acknowledged.send_modify(|newest| *newest = revision.max(*newest));
        }
        if writer > 0 {
            tokio::time::sleep(THINKS).await;
        }
    }
}

/// Writes so many bytes, none of them zero. Returns the revision, if it was done.
pub(crate) async fn put(
    client: &mut KvClient<Channel>,
    key: String,
    bytes: usize,
    rng: &mut Rng,
) -> Option<i64> {
    let value = vec![rng.u8(1..); bytes];
    let put = PutRequest { key: key.into(), value: value.into(), ..Default::default() };
    let answer = client.put(put).await.ok()?;
    Some(answer.into_inner().header.expect("every answer has a header").revision)
}
