//! Delivery guarantees over connections that break, hang or are slow.

use crate::{
    support::{Member, Told, append, message, snapshot, until},
    wire::{Fate, Wire},
};
use bytes::Bytes;
use oxetcd_consensus::raftpb::{Entry, Message, MessageType};
use parking_lot::Mutex;
use proptest::prelude::*;
use prost::Message as _;
use std::{
    collections::HashMap,
    net::SocketAddr,
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant},
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    task::JoinSet,
};

/// A request of a client, numbered.
fn proposal(from: u64, to: u64, number: u64) -> Message {
    let data = Some(Bytes::copy_from_slice(&number.to_be_bytes()));
    Message {
        entries: vec![Entry { data, ..Default::default() }],
        ..message(MessageType::MsgProp, from, to, 0)
    }
}

fn number(message: &Message) -> u64 {
    u64::from_be_bytes(message.entries[0].data()[..8].try_into().unwrap())
}

/// Extracts a message that was reported as undelivered.
fn undelivered(told: Told) -> Option<Message> {
    match told {
        Told::Undelivered(message) => Some(*message),
        _ => None,
    }
}

/// A leader that accepts only POSTs, and closes some connections between request and response.
struct BreakingLeader {
    address: SocketAddr,
    arrived: Arc<Mutex<Vec<u64>>>,
    _tasks: JoinSet<()>,
}

impl BreakingLeader {
    async fn start(breaks: fn(u64) -> bool) -> BreakingLeader {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let arrived = Arc::new(Mutex::new(Vec::new()));
        let mut tasks = JoinSet::new();
        let record = arrived.clone();
        tasks.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((socket, _)) = listener.accept().await {
                let record = record.clone();
                connections.spawn(async move { serve_posts(socket, &record, breaks).await });
            }
        });
        BreakingLeader { address, arrived, _tasks: tasks }
    }

    fn times(&self, number: u64) -> usize {
        self.arrived.lock().iter().filter(|&&arrived| arrived == number).count()
    }
}

async fn serve_posts(mut socket: TcpStream, arrived: &Mutex<Vec<u64>>, breaks: fn(u64) -> bool) {
    let mut input = Vec::new();
    loop {
        let head = loop {
            if let Some(end) = input.windows(4).position(|window| window == b"\r\n\r\n") {
                let rest = input.split_off(end + 4);
                break String::from_utf8(std::mem::replace(&mut input, rest)).unwrap().to_lowercase();
            }
            let Ok(1..) = socket.read_buf(&mut input).await else { return };
        };
        if !head.starts_with("post /raft http") {
            let _ = socket.write_all(b"HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n").await;
            continue;
        }
        let length = head.split_once("content-length: ").unwrap().1.split_once('\r').unwrap().0;
        let length: usize = length.parse().unwrap();
        while input.len() < length {
            let Ok(1..) = socket.read_buf(&mut input).await else { return };
        }
        let rest = input.split_off(length);
        let number = number(&Message::decode(&*std::mem::replace(&mut input, rest)).unwrap());
        arrived.lock().push(number);
        if breaks(number) {
            return;
        }
        let _ = socket.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").await;
    }
}

#[tokio::test]
async fn a_post_that_may_have_arrived_is_not_sent_again() {
    let mut a = Member::start(0xa).await;
    let breaks = |number| number % 3 == 0 && number <= 24;
    let leader = BreakingLeader::start(breaks).await;
    a.peers.add(0xb, &[format!("http://{}", leader.address)]);
    // The last proposals are not broken off. Once they arrive, so have all earlier ones and any duplicates.
    for number in 1..=30 {
        a.peers.send(vec![proposal(a.id, 0xb, number)]);
        while leader.times(number) == 0 {
            tokio::select! {
                () = until(|| leader.times(number) > 0) => {}
                // Resend undelivered proposals, as the server does.
                back = a.told(undelivered) => a.peers.send(vec![back]),
            }
        }
    }
    let arrived = leader.arrived.lock().clone();
    assert!(arrived.iter().copied().eq(1..=30), "{arrived:?}");
}

#[tokio::test]
async fn a_member_whose_streams_live_stays_active_when_a_post_fails() {
    let a = Member::start(0xa).await;
    let mut b = Member::start(0xb).await;
    // The first connections carry streams. Later ones carry POSTs, and break at once.
    let wire = Wire::to(b.address).await;
    a.peers.add(b.id, &wire.urls());
    // `b` cannot dial streams to `a`, so `a` must send by POST.
    b.peers.add(a.id, &["http://127.0.0.1:1".to_owned()]);
    a.is_active(b.id).await;
    let beat = message(MessageType::MsgHeartbeat, b.id, a.id, 3);
    until(|| wire.connections() >= 3).await;
    let mut a = a;
    b.peers.send(vec![beat.clone()]);
    assert_eq!(a.message().await, beat);
    a.host.silent.store(false, Ordering::Relaxed);
    wire.spoil(vec![Fate::BreaksAfterAsked(1); 64]);
    a.peers.send(vec![message(MessageType::MsgHeartbeat, a.id, b.id, 3)]);
    a.told(|told| matches!(told, Told::Unreachable(0xb)).then_some(())).await;
    assert!(a.peers.active_since(b.id).is_some(), "its streams live");
    b.peers.send(vec![beat.clone()]);
    assert_eq!(a.message().await, beat);
    assert!(b.told.try_recv().is_err());
}

/// A listener that records the time of each connection and closes it.
async fn dead_end() -> (SocketAddr, Arc<Mutex<Vec<Instant>>>, JoinSet<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let calls = Arc::new(Mutex::new(Vec::new()));
    let mut tasks = JoinSet::new();
    let record = calls.clone();
    tasks.spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            record.lock().push(Instant::now());
            drop(socket);
        }
    });
    (address, calls, tasks)
}

#[tokio::test]
async fn dials_to_a_down_peer_total_at_most_ten_per_second() {
    const DIALS: usize = 20;
    /// Dials that may happen before the peer is known to be down.
    const AT_FIRST: usize = 8;
    let a = Member::start(0xa).await;
    let (address, calls, _tasks) = dead_end().await;
    a.peers.add(0xb, &[format!("http://{address}")]);
    until(|| {
        // Raft keeps sending heartbeats, more often than a dial is due.
        a.peers.send(vec![message(MessageType::MsgHeartbeat, a.id, 0xb, 3)]);
        calls.lock().len() >= DIALS
    })
    .await;
    let calls = calls.lock();
    let took = calls[DIALS - 1] - calls[0];
    let least = Duration::from_millis(95) * (DIALS - AT_FIRST) as u32;
    assert!(took >= least, "{DIALS} dials in {took:?}");
}

#[tokio::test]
async fn a_large_post_is_not_given_up_on_a_slow_link() {
    let mut a = Member::start_with(0xa, |config| config.write_timeout = Duration::from_millis(100)).await;
    let mut b = Member::start(0xb).await;
    let wire = Wire::to(b.address).await;
    a.peers.add(b.id, &wire.urls());
    // `b` cannot dial streams to `a`, so `a` must send by POST.
    b.peers.add(a.id, &["http://127.0.0.1:1".to_owned()]);
    // A message from `b` shows that `a` reads a stream.
    while tokio::time::timeout(Duration::from_millis(20), a.message()).await.is_err() {
        b.peers.send(vec![message(MessageType::MsgHeartbeat, b.id, a.id, 3)]);
    }
    let large = append(a.id, b.id, 1, &["x".repeat(1_000_000).leak()]);
    wire.slow_down(2_000_000);
    a.host.silent.store(false, Ordering::Relaxed);
    a.peers.send(vec![large.clone()]);
    assert!(b.message().await == large);
    // A post that was given up may still arrive from the buffers.
    while let Ok(told) = a.told.try_recv() {
        assert!(!matches!(told, Told::Unreachable(_)), "the post was given up");
    }
}

#[tokio::test]
async fn slow_link_with_backlog_stays_open() {
    const APPENDS: u64 = 60;
    let patience = Duration::from_secs(1);
    let a = Member::start_with(0xa, |config| config.write_timeout = patience).await;
    let mut a = a;
    let mut b = Member::start(0xb).await;
    // `a` sends its messages over streams that `b` dials.
    let wire = Wire::to(a.address).await;
    a.knows(&b);
    b.peers.add(a.id, &wire.urls());
    a.is_active(b.id).await;
    b.is_active(a.id).await;
    until(|| wire.connections() >= 2).await;
    let payload: &'static str = "x".repeat(100_000).leak();
    wire.slow_down(3_000_000);
    a.host.silent.store(false, Ordering::Relaxed);
    let begun = Instant::now();
    for index in 1..=APPENDS {
        a.peers.send(vec![append(a.id, b.id, index, &[payload])]);
    }
    let mut next = 1;
    while next <= APPENDS {
        // Keep sending appends, as a leader does.
        a.peers.send(vec![append(a.id, b.id, 1_000_000, &[])]);
        let message = b.message().await;
        while let Ok(told) = a.told.try_recv() {
            assert!(!matches!(told, Told::Unreachable(_)), "the link was cut");
        }
        if message.index() < 1_000_000 {
            assert_eq!(message.index(), next, "nothing is missing, and nothing comes twice");
            next += 1;
        }
    }
    assert!(begun.elapsed() > patience, "the link was slow");
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_member_behind_a_firewall_posts_its_messages() {
    let a = Member::start(0xa).await;
    let mut b = Member::start(0xb).await;
    let wire = Wire::to(a.address).await;
    a.knows(&b);
    b.peers.add(a.id, &wire.urls());
    a.is_active(b.id).await;
    b.is_active(a.id).await;
    until(|| wire.connections() >= 2).await;
    wire.drop_everything();
    // Each kind has a stream of its own.
    let mut missing = vec![MessageType::MsgApp, MessageType::MsgHeartbeatResp];
    let arrivals = async {
        while !missing.is_empty() {
            a.peers.send(vec![
                append(a.id, b.id, 77, &[]),
                message(MessageType::MsgHeartbeatResp, a.id, b.id, 77),
            ]);
            while let Ok(arrived) = tokio::time::timeout(Duration::from_millis(100), b.message()).await {
                missing.retain(|kind| *kind != arrived.r#type());
            }
        }
    };
    tokio::time::timeout(Duration::from_secs(40), arrivals).await.expect("messages go into dead streams");
}

#[tokio::test]
#[ignore = "full tier"]
async fn the_first_message_after_a_partition_arrives() {
    let a = Member::start(0xa).await;
    let mut b = Member::start(0xb).await;
    let to_a = Wire::to(a.address).await;
    let to_b = Wire::to(b.address).await;
    a.peers.add(b.id, &to_b.urls());
    b.peers.add(a.id, &to_a.urls());
    a.is_active(b.id).await;
    b.is_active(a.id).await;
    until(|| to_a.connections() >= 2).await;
    to_a.drop_everything();
    to_b.drop_everything();
    until(|| a.peers.active_since(b.id).is_none()).await;
    // `a` hears from `b` before that has dialed again.
    to_b.reopen();
    a.is_active(b.id).await;
    a.peers.send(vec![proposal(a.id, b.id, 7)]);
    assert_eq!(number(&b.message().await), 7);
}

fn fate() -> impl Strategy<Value = Fate> {
    // HTTP headers take about 300 bytes, so a cut may hit the request's headers, the response's, or a
    // message.
    prop_oneof![
        1 => Just(Fate::Good),
        3 => (1_u64..2_000).prop_map(Fate::BreaksAfterAsked),
        3 => (1_u64..2_000).prop_map(Fate::BreaksAfterAnswered),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 16, ..ProptestConfig::default() })]

    /// Undelivered proposals are resent, as the server does.
    #[test]
    fn a_proposal_arrives_at_most_once_whatever_breaks(
        (there, back) in (prop::collection::vec(fate(), 0..30), prop::collection::vec(fate(), 0..30)),
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let arrived = runtime.block_on(propose_over(there, back));
        let twice: Vec<_> = arrived.into_iter().filter(|(_, times)| *times > 1).collect();
        prop_assert!(twice.is_empty(), "{:?}", twice);
    }
}

/// Sends numbered proposals over faulty connections until the last one arrives. Returns each proposal's
/// arrival count.
async fn propose_over(there: Vec<Fate>, back: Vec<Fate>) -> HashMap<u64, usize> {
    const LAST: u64 = 300;
    let mut a = Member::start(0xa).await;
    let mut b = Member::start(0xb).await;
    let to_b = Wire::to(b.address).await;
    let to_a = Wire::to(a.address).await;
    to_b.spoil(there);
    to_a.spoil(back);
    a.peers.add(b.id, &to_b.urls());
    b.peers.add(a.id, &to_a.urls());
    let mut next = 1;
    let mut arrived = HashMap::new();
    let mut step = tokio::time::interval(Duration::from_millis(1));
    let search = async {
        while !arrived.contains_key(&u64::MAX) {
            tokio::select! {
                _ = step.tick() => {
                    // The final proposal is repeated, since it may be lost.
                    a.peers.send(vec![proposal(a.id, b.id, if next <= LAST { next } else { u64::MAX })]);
                    next += 1;
                }
                Some(told) = a.told.recv() => if let Told::Undelivered(message) = told {
                    a.peers.send(vec![*message]);
                },
                Some(told) = b.told.recv() => if let Told::Step(message) = told {
                    *arrived.entry(number(&message)).or_default() += 1;
                },
            }
        }
    };
    tokio::time::timeout(Duration::from_secs(60), search)
        .await
        .expect("the members find no way to each other");
    arrived.remove(&u64::MAX);
    arrived
}

#[tokio::test]
async fn lost_snapshot_transfer_times_out() {
    let a = Member::start_with(0xa, |config| config.write_timeout = Duration::from_millis(100)).await;
    let mut a = a;
    let mut b = Member::start(0xb).await;
    let wire = Wire::to(b.address).await;
    a.peers.add(b.id, &wire.urls());
    b.knows(&a);
    a.is_active(b.id).await;
    b.is_active(a.id).await;
    // Two streams and a probe.
    until(|| wire.connections() >= 3).await;
    wire.spoil([Fate::Swallows(0)]);
    *a.host.database.lock() = vec![Ok(Bytes::from_static(b"a small one"))];
    for arrives in [false, true] {
        let snapshot = snapshot(a.id, b.id, 9);
        a.peers.send(vec![snapshot.clone()]);
        let sent = a.told(|told| match told {
            Told::SnapshotSent(_, arrived) => Some(arrived),
            _ => None,
        });
        assert_eq!(sent.await, arrives);
        if arrives {
            assert_eq!(b.message().await, snapshot);
        }
    }
}

#[tokio::test]
async fn failed_snapshot_transfers_are_spaced_out() {
    let mut a = Member::start(0xa).await;
    let b = Member::start(0xb).await;
    a.knows(&b);
    b.knows(&a);
    a.is_active(b.id).await;
    let began = std::time::Instant::now();
    for _ in 0..5 {
        *a.host.database.lock() = vec![Err(())];
        a.peers.send(vec![snapshot(a.id, b.id, 9)]);
        let sent = a.told(|told| match told {
            Told::SnapshotSent(_, arrived) => Some(arrived),
            _ => None,
        });
        assert!(!sent.await);
    }
    assert!(began.elapsed() >= Duration::from_millis(100 + 200 + 400 + 800));
}

#[tokio::test]
async fn queued_proposals_are_returned_when_peer_is_removed() {
    let mut a = Member::start(0xa).await;
    // This listener never responds.
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    a.peers.add(0xb, &[format!("http://{}", listener.local_addr().unwrap())]);
    a.peers.send((1..=50).map(|number| proposal(a.id, 0xb, number)).collect());
    let (_socket, _) = listener.accept().await.unwrap();
    a.peers.remove(0xb);
    let mut back = Vec::new();
    // A few proposals may have been sent already.
    while back.len() < 40 {
        back.push(number(&a.told(undelivered).await));
    }
    back.sort_unstable();
    back.dedup();
    assert_eq!(back.len(), 40, "each comes back once");
}
