//! The member over a log that is not raft: the real apply loop, workers and handles need only the trait.

use super::{Parts, RaftParts, Started, start};
use crate::{
    Context, Error, FatalError, Node,
    bootstrap::HeldDir,
    clock::Clock,
    log::{
        CheckpointTime, ClusterRules, Committed, DecidedChange, Entry, Event, Log, Payload, Read,
        Replication, Sink, Stopped,
    },
    log_sink::LogSink,
    peer::Dialer,
    raft_log::{Inbox, PeerGate},
};
use bytes::Bytes;
use futures::{StreamExt, stream};
use oxetcd_api::etcdserverpb::{
    InternalRaftRequest, LeaseGrantRequest, PutRequest, RangeRequest, WatchCreateRequest, WatchRequest,
    watch_request::RequestUnion,
};
use oxetcd_config::Config;
use oxetcd_machine::{ClusterId, Machine, Member, MemberChange, MemberId};
use oxetcd_metrics::Metrics;
use oxetcd_storage::{Buffer, Memory};
use parking_lot::Mutex;
use prost::Message;
use std::{
    sync::{
        Arc, OnceLock, Weak,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

const ID: MemberId = MemberId::new(7);
const TERM: u64 = 1;

/// The log of a sole member, which commits each proposal at once and stores nothing.
#[derive(Default)]
pub(crate) struct MemoryLog {
    sink: OnceLock<Weak<LogSink>>,
    last_index: Mutex<u64>,
    barriers: AtomicU64,
    /// Large proposals are only counted, so they stay in flight.
    drops_large: AtomicBool,
    dropped: AtomicU64,
    /// All proposals stay in flight.
    pub(crate) drops_all: AtomicBool,
    /// The terms that the revocations of leases were bound to.
    revocations: Mutex<Vec<Option<u64>>>,
}

impl MemoryLog {
    fn sink(&self) -> Result<Arc<LogSink>, Stopped> {
        self.sink.get().and_then(Weak::upgrade).ok_or(Stopped)
    }

    fn append(&self, payload: Payload) -> Result<(), Stopped> {
        if self.drops_all.load(Ordering::Relaxed) {
            return Ok(());
        }
        let mut index = self.last_index.lock();
        *index += 1;
        let entry = Entry { index: *index, term: TERM, payload };
        self.sink()?.commit(Committed::Entries(vec![entry])).map_err(|_| Stopped)
    }
}

impl Log for MemoryLog {
    fn propose(&self, id: u64, data: Bytes, term: Option<u64>) -> Result<(), Stopped> {
        if !self.sink()?.log.waiters().mark_sent(&mut std::iter::once(id)).is_empty() {
            return Ok(());
        }
        if InternalRaftRequest::decode(data.clone()).is_ok_and(|request| request.lease_revoke.is_some()) {
            self.revocations.lock().push(term);
        }
        if data.len() > 1000 && self.drops_large.load(Ordering::Relaxed) {
            self.dropped.fetch_add(1, Ordering::Relaxed);
            return Ok(());
        }
        self.append(Payload::Data(data))
    }

    fn propose_change(&self, id: u64, change: MemberChange) -> Result<(), Stopped> {
        let conf_state = format!(r#"{{"voters":[{ID}]}}"#).into_bytes();
        self.append(Payload::Change(Box::new(DecidedChange { id, verdict: Ok(change), conf_state })))
    }

    fn read(&self, read: Read) {
        self.barriers.fetch_add(1, Ordering::Relaxed);
        if let Ok(sink) = self.sink() {
            sink.log.release_reads(*self.last_index.lock(), vec![read]);
        }
    }

    fn transfer_leadership(&self, _: MemberId) {}

    fn replication(&self) -> oneshot::Receiver<Replication> {
        let (sender, receiver) = oneshot::channel();
        let _ = sender.send(Replication { id: ID, leader: Some(ID), progress: Vec::new() });
        receiver
    }

    fn queue_len(&self) -> usize {
        0
    }

    fn applied(&self, _: u64) {}

    fn checkpoint(&self, _: &dyn Sink, _: u64, _: CheckpointTime) -> Result<(), FatalError> {
        Ok(())
    }

    fn stop(&self) {
        if let Ok(sink) = self.sink() {
            sink.close();
        }
    }
}

pub(crate) type Outcome = Result<(), Box<dyn std::error::Error>>;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn member_serves_over_a_custom_log() -> Outcome {
    with_member(async |node, log| {
        use_keys_watch_and_lease(node).await?;
        assert!(log.barriers.load(Ordering::Relaxed) >= 2, "linearizable reads pass through the log");
        let mut terms = log.revocations.lock().clone();
        terms.sort_unstable();
        terms.dedup();
        assert_eq!(terms, [None, Some(TERM)], "an expiry is bound to its term, unlike a client's revocation");
        Ok(())
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dropped_proposals_do_not_block_other_writes() -> Outcome {
    with_member(async |node, log| {
        let context = Context::trusted();
        log.drops_large.store(true, Ordering::Relaxed);
        let put = PutRequest::new("key", vec![0; 1 << 20]);
        let puts = (0..100).map(|_| Box::pin(node.keys().put(&context, put.clone())));
        tokio::select! {
            biased;
            (ended, ..) = futures::future::select_all(puts) => panic!("a put ended first: {ended:?}"),
            small = node.keys().put(&context, PutRequest::new("small", "")) => drop(small?),
        }
        assert_eq!(log.dropped.load(Ordering::Relaxed), 100);
        Ok(())
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_request_limit_stays_below_the_largest_record() -> Outcome {
    let largest = 1000 << 20;
    for (flag, effective) in [(largest - 1, largest - 1), (largest + 1, largest), (usize::MAX, largest)] {
        with_member_and_flags(&[format!("--max-request-bytes={flag}")], async |node, _| {
            assert_eq!(node.limits().max_request_bytes, effective);
            Ok(())
        })
        .await?;
    }
    Ok(())
}

/// A client would repeat a withdrawn write.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_proposal_is_withdrawn_after_the_log_has_marked_it() -> Outcome {
    with_member(async |node, log| {
        log.drops_large.store(true, Ordering::Relaxed);
        let put = Some(PutRequest::new("key", vec![0; 2000]));
        let proposal = node.0.log.submit(InternalRaftRequest { put, ..Default::default() })?;
        assert!(node.0.log.waiters().has(proposal.id) && !node.0.log.waiters().withdraw(proposal.id));
        Ok(())
    })
    .await
}

/// A stop takes the engine's release for the end of all files, whichever thread held the database last.
#[cfg(target_os = "linux")]
#[tokio::test]
async fn the_directory_is_closed_before_the_engine_is_released() -> Outcome {
    let dir = tempfile::tempdir()?;
    let config = Config::parse_flags([format!("--data-dir={}", dir.path().display())])?;
    let path = dir.path().canonicalize()?;
    let is_open = move || {
        let descriptors = std::fs::read_dir("/proc/self/fd").into_iter().flatten().flatten();
        descriptors.filter_map(|entry| entry.path().read_link().ok()).any(|target| target == path)
    };
    let (sender, was_open_at_release) = std::sync::mpsc::channel();
    let probe = std::mem::DropGuard::new(is_open.clone(), move |is_open| _ = sender.send(is_open()));
    let buffer = Arc::new(Buffer::new(Arc::new(Memory::new())));
    // The buffer drops its observer when it is released.
    buffer.observe_commits(move |_| _ = std::hint::black_box(&probe));
    let parts = parts(&config, buffer, Arc::default())?;
    let logins = super::Logins::from_config(&config)?;
    let member = super::Components::assemble(
        &config,
        parts,
        logins,
        Clock::start(),
        crossbeam_channel::unbounded().0,
    )?;
    assert!(is_open());
    drop(member);
    assert_eq!(was_open_at_release.try_recv(), Ok(false));
    Ok(())
}

fn parts(
    config: &Config,
    buffer: Arc<Buffer>,
    log: Arc<MemoryLog>,
) -> Result<Parts, Box<dyn std::error::Error>> {
    let inbox = Inbox::new().0;
    let gate = PeerGate::new(config, inbox.clone(), None, false).0;
    Ok(Parts {
        member_id: ID,
        cluster_id: ClusterId::new(1),
        machine: Machine::open(buffer, super::lease_config(config), oxetcd_mvcc::Store::open)?.0,
        compaction: None,
        log,
        rules: ClusterRules { has_quorum: true, admits_etcd: true },
        peer_host: super::with_raft::peer_host(config, inbox, gate),
        raft: RaftParts { snap_dir: Some(HeldDir::open(&config.member.data_dir)?), ..RaftParts::default() },
        metrics: Metrics::new(config.observe.metrics),
        dialer: Dialer::default(),
    })
}

/// Starts a member, runs `test`, and stops it.
pub(crate) async fn with_member(test: impl AsyncFnOnce(&Node, &MemoryLog) -> Outcome) -> Outcome {
    with_member_and_flags(&[], test).await
}

async fn with_member_and_flags(
    flags: &[String],
    test: impl AsyncFnOnce(&Node, &MemoryLog) -> Outcome,
) -> Outcome {
    let dir = tempfile::tempdir()?;
    let data_dir = format!("--data-dir={}", dir.path().display());
    let config = Config::parse_flags(flags.iter().chain([&data_dir]))?;
    let buffer = Arc::new(Buffer::new(Arc::new(Memory::new())));
    let log = Arc::new(MemoryLog::default());
    let parts = parts(&config, buffer, log.clone())?;
    let (running, stopped) = std::sync::mpsc::channel::<()>();
    let Started { member, threads, watching: _watching, .. } =
        start(&config, parts, Box::new(|_| Ok(Vec::new())), |_| ("log", move || _ = stopped.recv()))?;
    let sink = member.sink.clone();
    log.sink.get_or_init(|| Arc::downgrade(&sink));
    sink.report(Event::Term(TERM));
    sink.report(Event::Leader { leader: Some(ID), term: TERM });
    member.log.submit_change(MemberChange::Add(Member { id: ID, ..Member::default() }))?.await?;
    assert!(log.append(Payload::Data(Bytes::new())).is_ok());

    let node = Node(member.clone());
    tokio::time::timeout(Duration::from_secs(60), test(&node, &log)).await??;

    member.log.backend().stop();
    drop(running);
    for thread in threads {
        assert!(thread.join().is_ok());
    }
    assert!(member.tasks.shutdown().failure().is_none());
    let put = PutRequest { key: "key".into(), ..PutRequest::default() };
    assert!(matches!(node.keys().put(&Context::trusted(), put).await, Err(Error::Stopped)));
    member.tasks.shutdown().stop();
    Ok(())
}

async fn use_keys_watch_and_lease(node: &Node) -> Outcome {
    let context = Context::trusted();
    let create = WatchCreateRequest { key: "key".into(), start_revision: 1, ..WatchCreateRequest::default() };
    let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let requests = stream::iter([Ok::<_, ()>(request)]);
    let responses = node
        .watches()
        .open(Context::trusted(), requests, CancellationToken::new(), Default::default())?
        .decoded();
    let events = responses
        .flat_map(|response| stream::iter(response.map(|response| response.events).unwrap_or_default()));

    // The put's lease is long; a second one shows that leases expire.
    let grant = |id, ttl| node.leases().grant(&context, LeaseGrantRequest { id, ttl });
    grant(1, 600).await?;
    let put = |lease| PutRequest { key: "key".into(), value: "value".into(), lease, ..PutRequest::default() };
    node.keys().put(&context, put(1)).await?;
    let get = RangeRequest { key: "key".into(), ..RangeRequest::default() };
    assert_eq!(node.keys().range(&context, &get).await?.kvs[0].value, "value");
    assert_eq!(node.leases().keep_alive(&context, 1).await?.ttl, 600);
    grant(2, 1).await?;
    node.leases().revoke(&context, 1).await?;
    assert_eq!(node.keys().range(&context, &get).await?.count, 0);

    let seen: Vec<_> =
        events.take(2).map(|event| event.kv.map(|kv| (kv.mod_revision, kv.version))).collect().await;
    assert_eq!(seen, [Some((2, 1)), Some((3, 0))], "the put, then the deletion");
    while !node.leases().list(&context).await?.leases.is_empty() {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}
