//! Reads of a few uncached records wait for no list. The member runs in this process, on an engine whose
//! reads can hang.
#![cfg(target_os = "linux")]

use crate::support::wait_until;
use bytes::Bytes;
use futures::stream;
use oxetcd_api::etcdserverpb::{
    PutRequest, RangeRequest, TxnRequest, WatchCreateRequest, WatchRequest, response_op::Response,
    watch_request::RequestUnion,
};
use oxetcd_grpc::etcdserverpb::{kv_client::KvClient, watch_client::WatchClient};
use oxetcd_server::{Member, config::Config};
use oxetcd_storage::{
    Batch, Checkpoint, Durability, Engine, EngineFactory, Memory, Result, Size, Table, Visit, VisitFound,
    internal::FileReads,
};
use std::{
    fs::File,
    io::ErrorKind,
    path::Path,
    sync::{
        Arc, Condvar, Mutex, OnceLock,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    time::Duration,
};
use tokio::{task::JoinHandle, time::timeout};
use tonic::transport::Channel;

const PATIENCE: Duration = Duration::from_secs(60);
/// With the smallest memory budget.
const LONG_THREADS: usize = 2;
const SMALL_THREADS: usize = 4;
const LARGE_BYTES: usize = 200_000;

/// No record is in the page cache. Until the disk is resumed, reading a record with the value `hangs` blocks,
/// and a lookup takes two ticks of `clock` for each record with the value `slow`.
#[derive(Default)]
pub(crate) struct Disk {
    tables: Memory,
    pub(crate) hanging: AtomicUsize,
    resumed: OnceLock<()>,
    clock: Mutex<usize>,
    ticked: Condvar,
    /// The number of keys of each lookup that has succeeded.
    pub(crate) lookups: Mutex<Vec<usize>>,
}

impl Disk {
    pub(crate) fn advance_clock(&self, ticks: usize) {
        *self.clock.lock().unwrap() += ticks;
        self.ticked.notify_all();
    }

    /// Ends all waits, for good.
    pub(crate) fn resume(&self) {
        self.resumed.get_or_init(|| ());
        self.advance_clock(0);
    }

    fn wait(&self, ticks: usize) {
        let clock = self.clock.lock().unwrap();
        let due = *clock + ticks;
        drop(self.ticked.wait_while(clock, |now| *now < due && self.resumed.get().is_none()));
    }
}

#[derive(Clone, Default)]
pub(crate) struct Cold(pub(crate) Arc<Disk>);

impl Engine for Cold {
    fn name(&self) -> &'static str {
        "cold"
    }

    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>> {
        // In non-blocking mode, an unreadable file counts as a miss of the page cache.
        if let Err(error) = FileReads::default().read_exact_at(&File::create("/dev/null")?, &mut [0], 0)
            && error.kind() == ErrorKind::WouldBlock
        {
            return Err(error.into());
        }
        let record = self.0.tables.get(table, key)?;
        if record.as_ref().is_some_and(|record| record.ends_with(b"hangs")) {
            self.0.hanging.fetch_add(1, SeqCst);
            self.0.resumed.wait();
        }
        Ok(record)
    }

    fn get_many(&self, table: Table, keys: &[&[u8]], visit: &mut VisitFound<'_>) -> Result<()> {
        let records = keys.iter().map(|key| self.get(table, key)).collect::<Result<Vec<_>>>()?;
        self.0.wait(2 * records.iter().flatten().filter(|record| record.ends_with(b"slow")).count());
        self.0.lookups.lock().unwrap().push(keys.len());
        let _ = records.iter().enumerate().try_for_each(|(at, record)| visit(at, record.as_deref()));
        Ok(())
    }

    fn scan(&self, table: Table, from: &[u8], to: Option<&[u8]>, visit: &mut Visit<'_>) -> Result<()> {
        self.0.tables.scan(table, from, to, visit)
    }

    fn commit(&self, batch: &Batch, durability: Durability) -> Result<()> {
        self.0.tables.commit(batch, durability)
    }

    fn size(&self) -> Result<Size> {
        self.0.tables.size()
    }

    fn checkpoint(&self) -> Result<Box<dyn Checkpoint>> {
        self.0.tables.checkpoint()
    }
}

impl EngineFactory for Cold {
    fn name(&self) -> &str {
        "cold"
    }

    fn open(&self, _: &Path) -> Result<Arc<dyn Engine>> {
        Ok(Arc::new(self.clone()))
    }
}

pub(crate) async fn launch(dir: &Path, engine: &Cold, budget_mib: usize) -> (Member, Channel) {
    let budget = format!("--memory-budget-bytes={}", budget_mib << 20);
    launch_with(dir, engine, &[budget, "--listen-peer-urls=http://127.0.0.1:0".to_owned()]).await
}

pub(crate) async fn launch_with(dir: &Path, engine: &Cold, flags: &[String]) -> (Member, Channel) {
    let data_dir = format!("--data-dir={}", dir.display());
    let common = [
        data_dir.as_str(),
        "--listen-client-urls=http://127.0.0.1:0",
        "--advertise-client-urls=http://127.0.0.1:0",
        "--unsafe-no-fsync",
    ];
    let config = Config::parse_flags(common.into_iter().chain(flags.iter().map(String::as_str)));
    let member = Member::launch_with(config.unwrap(), Arc::new(engine.clone())).await.unwrap();
    let endpoint = Channel::from_shared(format!("http://{}", member.addresses().client[0])).unwrap();
    (member, endpoint.timeout(PATIENCE).connect().await.unwrap())
}

/// A member whose threads for long reads all hang in lists.
struct Busy {
    engine: Cold,
    channel: Channel,
    _member: Member,
    _dir: tempfile::TempDir,
}

impl Busy {
    async fn start() -> Busy {
        let dir = tempfile::tempdir().unwrap();
        let engine = Cold::default();
        let (member, channel) = launch(dir.path(), &engine, 16).await;
        let mut fill = TxnRequest::default().and_then(PutRequest::new("large", vec![0; LARGE_BYTES]));
        for number in 0..40 {
            fill = fill.and_then(PutRequest::new(format!("h{number}"), "hangs"));
            fill = fill.and_then(PutRequest::new(format!("k{number}"), "value"));
        }
        KvClient::new(channel).txn(fill).await.unwrap();
        // The restart empties the write buffer.
        member.shutdown().await.unwrap();
        let (member, channel) = launch(dir.path(), &engine, 16).await;
        let busy = Busy { engine, channel, _member: member, _dir: dir };
        for _ in 0..10 {
            busy.read(RangeRequest::prefix("h"));
        }
        busy.wait_for_hanging(LONG_THREADS).await;
        busy
    }

    fn kv(&self) -> KvClient<Channel> {
        KvClient::new(self.channel.clone())
    }

    /// Starts a read, which yields the number of its records.
    fn read(&self, request: RangeRequest) -> JoinHandle<usize> {
        let mut kv = self.kv();
        tokio::spawn(async move { kv.range(request).await.unwrap().into_inner().kvs.len() })
    }

    async fn wait_for_hanging(&self, count: usize) {
        let hanging = || self.engine.0.hanging.load(SeqCst);
        wait_until("the reads hang", async || hanging() >= count).await;
        assert_eq!(hanging(), count);
    }

    fn resume(&self) {
        self.engine.0.resume();
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        self.resume();
    }
}

fn first(limit: i64) -> RangeRequest {
    RangeRequest { limit, ..RangeRequest::prefix("k") }
}

#[tokio::test]
async fn reads_of_up_to_sixteen_records_overtake_lists() {
    let busy = Busy::start().await;
    let long = busy.read(first(17));
    assert_eq!(busy.read(RangeRequest::key("k1")).await.unwrap(), 1);
    assert_eq!(busy.read(RangeRequest::key("large")).await.unwrap(), 1);
    assert_eq!(busy.read(first(16)).await.unwrap(), 16);
    let reading = TxnRequest::default().and_then(first(16));
    for txn in [reading.clone(), reading.and_then(PutRequest::new("other", ""))] {
        let response = busy.kv().txn(txn).await.unwrap().into_inner().responses.remove(0).response;
        assert!(matches!(response, Some(Response::ResponseRange(range)) if range.kvs.len() == 16));
    }
    let mut pages = busy.kv().range_stream(first(5)).await.unwrap().into_inner();
    let page = timeout(PATIENCE, pages.message()).await.unwrap().unwrap().unwrap();
    assert_eq!(page.range_response.unwrap().kvs.len(), 5);
    assert!(!long.is_finished());
    busy.resume();
    assert_eq!(long.await.unwrap(), 17);
}

#[tokio::test]
async fn a_watchers_previous_value_overtakes_lists() {
    let busy = Busy::start().await;
    for (key, len) in [("k39", "value".len()), ("large", LARGE_BYTES)] {
        let create = WatchCreateRequest { prev_kv: true, ..WatchCreateRequest::prefix(key) };
        let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        let mut client = WatchClient::new(busy.channel.clone());
        let mut responses = client.watch(stream::iter([request])).await.unwrap().into_inner();
        assert!(responses.message().await.unwrap().unwrap().created);
        busy.kv().put(PutRequest::new(key, "new")).await.unwrap();
        let mut response = timeout(PATIENCE, responses.message()).await.unwrap().unwrap().unwrap();
        assert_eq!(response.events.remove(0).prev_kv.unwrap().value.len(), len);
    }
}

#[tokio::test]
async fn a_backlog_of_previous_values_overtakes_lists() {
    let busy = Busy::start().await;
    let mut client = WatchClient::new(busy.channel.clone());
    let create = |number| {
        let create = WatchCreateRequest { prev_kv: true, ..WatchCreateRequest::key(format!("k{number}")) };
        WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) }
    };
    let mut responses = client.watch(stream::iter((0..40).map(create))).await.unwrap().into_inner();
    let mut txn = TxnRequest::default();
    for number in 0..40 {
        assert!(responses.message().await.unwrap().unwrap().created);
        txn = txn.and_then(PutRequest::new(format!("k{number}"), "new"));
    }
    // One revision queues a reply for each watcher.
    busy.kv().txn(txn).await.unwrap();
    for _ in 0..40 {
        let mut response = timeout(PATIENCE, responses.message()).await.unwrap().unwrap().unwrap();
        assert_eq!(response.events.remove(0).prev_kv.unwrap().value, "value");
    }
    assert!(busy.engine.0.lookups.lock().unwrap().iter().all(|keys| *keys <= 16));
}

#[tokio::test]
async fn small_reads_take_a_bounded_number_of_threads_and_no_async_worker() {
    let busy = Busy::start().await;
    let gets: Vec<_> = (0..30).map(|_| busy.read(RangeRequest::key("h1"))).collect();
    busy.wait_for_hanging(LONG_THREADS + SMALL_THREADS).await;
    busy.kv().put(PutRequest::new("other", "")).await.unwrap();
    assert_eq!(busy.engine.0.hanging.load(SeqCst), LONG_THREADS + SMALL_THREADS);
    busy.resume();
    for get in gets {
        assert_eq!(get.await.unwrap(), 1);
    }
}
