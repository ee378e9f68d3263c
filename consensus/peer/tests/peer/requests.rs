//! Requests byte for byte: what the server's half answers to members that are not as they should be.

use crate::support::{Member, Told, append, message, snapshot, until};
use bytes::BytesMut;
use oxetcd_consensus::raftpb::MessageType;
use oxetcd_peer::encode_message;
use oxetcd_testkit::http::http_async;
use prost::Message as _;
use std::sync::atomic::Ordering;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

/// Headers of a proper member of the tests' cluster, `a`.
const PROPER: &str = "X-Server-From: a\r\nX-Server-Version: 3.5.1\r\nX-Min-Cluster-Version: 3.0.0\r\n\
                      X-Etcd-Cluster-ID: c1\r\n";

/// Sends a request and reads the answer to its end. Gives status and body.
async fn ask(member: &Member, line: &str, headers: &str, body: &[u8]) -> (u16, String) {
    let socket = TcpStream::connect(member.address).await.unwrap();
    let mut pairs = vec![("Host", "x")];
    pairs.extend(headers.lines().map(|header| header.split_once(": ").unwrap()));
    let answer = http_async(socket, line.split_once(' ').unwrap(), &pairs, body).await.unwrap();
    (answer.status, answer.body)
}

#[tokio::test]
async fn invalid_peer_requests_get_etcd_errors() {
    let b = Member::start(0xb).await;
    let post = message(MessageType::MsgHeartbeat, 0xa, 0xb, 3).encode_to_vec();
    let refusal = |status, why: &str| (status, format!("{why}\n"));
    let old = PROPER.replace("3.5.1", "2.3.0");
    assert_eq!(ask(&b, "POST /raft", &old, &post).await, refusal(412, "incompatible version"));
    let other = PROPER.replace("c1", "c2");
    assert_eq!(ask(&b, "POST /raft", &other, &post).await, refusal(412, "cluster ID mismatch"));
    assert_eq!(ask(&b, "GET /raft", PROPER, b"").await, refusal(405, "Method Not Allowed"));
    assert_eq!(ask(&b, "POST /raft/stream/message/a", PROPER, b"").await.0, 405);
    assert_eq!(ask(&b, "GET /raft/stream/other/a", PROPER, b"").await, refusal(404, "invalid path"));
    assert_eq!(ask(&b, "GET /raft/stream/message/q", PROPER, b"").await, refusal(404, "invalid from"));
    let unknown = ask(&b, "GET /raft/stream/message/a", PROPER, b"").await;
    assert_eq!(unknown, refusal(404, "error sender not found"));
    b.peers.add(0xa, &["http://127.0.0.1:1".to_owned()]);
    let mismatch = ask(&b, "GET /raft/stream/message/a", &format!("{PROPER}X-Raft-To: c\r\n"), b"").await;
    assert_eq!(mismatch, refusal(412, "to field mismatch"));
    let garbage = ask(&b, "POST /raft", PROPER, b"\xff\xff").await;
    assert_eq!(garbage, refusal(400, "error unmarshalling raft message"));
    assert_eq!(ask(&b, "GET /raft/nothing", PROPER, b"").await.0, 404);
    let (status, probed) = ask(&b, "GET /raft/probing", "", b"").await;
    assert!(status == 200 && probed.starts_with("{\"OK\":true,\"Now\":\"2"), "{probed}");
}

#[tokio::test]
async fn wrong_recipient_and_removed_sender_are_refused() {
    let mut b = Member::start(0xb).await;
    let good = message(MessageType::MsgHeartbeat, 0xa, 0xb, 3);
    assert_eq!(ask(&b, "POST /raft", PROPER, &good.encode_to_vec()).await, (204, String::new()));
    assert_eq!(b.message().await, good);
    let for_other = message(MessageType::MsgHeartbeat, 0xa, 0xc, 3).encode_to_vec();
    let refused = ask(&b, "POST /raft", PROPER, &for_other).await;
    assert_eq!(refused, (403, "{\"message\":\"cannot process message to mismatch member\"}".to_owned()));
    b.host.removed.lock().insert(0xa);
    let refused = ask(&b, "POST /raft", PROPER, &good.encode_to_vec()).await;
    assert_eq!(refused, (403, "{\"message\":\"cannot process message from removed member\"}".to_owned()));
    let gone = ask(&b, "GET /raft/stream/msgapp/a", PROPER, b"").await;
    assert_eq!(gone, (410, "removed member\n".to_owned()));
}

#[tokio::test]
async fn interrupted_snapshot_leaves_no_file() {
    let b = Member::start(0xb).await;
    let mut body = BytesMut::new();
    encode_message(&snapshot(0xa, 0xb, 7), &mut body);
    let mut socket = TcpStream::connect(b.address).await.unwrap();
    let head =
        format!("POST /raft/snapshot HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n{PROPER}\r\n");
    socket.write_all(head.as_bytes()).await.unwrap();
    body.extend_from_slice(&[7; 3_000_000]);
    socket.write_all(format!("{:x}\r\n", body.len()).as_bytes()).await.unwrap();
    socket.write_all(&body).await.unwrap();
    let files = || std::fs::read_dir(b.host.dir.path()).unwrap().count();
    until(|| files() == 1).await;
    drop(socket);
    until(|| files() == 0).await;
}

#[tokio::test]
async fn a_snapshot_with_a_damaged_block_is_not_saved() {
    let mut b = Member::start(0xb).await;
    let block = |wire_bytes: usize, database_bytes: usize, bytes: &[u8]| {
        let mut body = BytesMut::new();
        encode_message(&snapshot(0xa, 0xb, 7), &mut body);
        [&body[..], &(wire_bytes as u32).to_be_bytes(), &(database_bytes as u32).to_be_bytes(), bytes]
            .concat()
    };
    let frame = zstd::bulk::compress(&[7; 1000], 1).unwrap();
    let sound = block(frame.len(), 1000, &frame);
    for (damage, body) in [
        ("a truncated frame", sound[..sound.len() - 1].to_vec()),
        ("a truncated header", [&sound[..], &[0; 3]].concat()),
        ("a truncated plain block", block(5, 5, b"four")),
        ("no frame", block(4, 1000, b"junk")),
        ("a longer content", block(frame.len(), 999, &frame)),
        ("a shorter content", block(frame.len(), 1001, &frame)),
        ("a huge content", block(frame.len(), 1 << 31, &frame)),
        ("an empty block", block(0, 0, b"")),
    ] {
        assert_eq!(ask(&b, "POST /raft/snapshot-blocks", PROPER, &body).await.0, 500, "{damage}");
        assert_eq!(std::fs::read_dir(b.host.dir.path()).unwrap().count(), 0, "{damage}");
    }
    assert_eq!(ask(&b, "POST /raft/snapshot-blocks", PROPER, &sound).await.0, 204);
    assert_eq!(b.message().await, snapshot(0xa, 0xb, 7));
    assert_eq!(std::fs::read(b.host.dir.path().join("0000000000000007.snap.db")).unwrap(), [7; 1000]);
}

#[tokio::test]
async fn malformed_snapshot_post_is_refused() {
    let b = Member::start(0xb).await;
    let mut other = BytesMut::new();
    encode_message(&append(0xa, 0xb, 7, &[]), &mut other);
    let refused = ask(&b, "POST /raft/snapshot", PROPER, &other).await;
    assert_eq!(refused, (400, "wrong raft message type\n".to_owned()));
    let mut empty = BytesMut::new();
    encode_message(&message(MessageType::MsgSnap, 0xa, 0xb, 1), &mut empty);
    assert_eq!(ask(&b, "POST /raft/snapshot", PROPER, &empty).await.0, 400);
    assert_eq!(ask(&b, "POST /raft/snapshot", PROPER, b"\xff\xff\xff\xff\xff\xff\xff\xff").await.0, 400);
    assert_eq!(ask(&b, "POST /raft/snapshot", PROPER, b"\0\0").await.0, 400);
    assert_eq!(std::fs::read_dir(b.host.dir.path()).unwrap().count(), 0);
}

/// Opens a message stream from `b`, posing as `a`.
async fn dial(b: &Member, headers: &str) -> TcpStream {
    let mut socket = TcpStream::connect(b.address).await.unwrap();
    let head = format!("GET /raft/stream/message/a HTTP/1.1\r\nHost: x\r\n{headers}X-Raft-To: b\r\n\r\n");
    socket.write_all(head.as_bytes()).await.unwrap();
    let mut answer = [0; 12];
    socket.read_exact(&mut answer).await.unwrap();
    assert_eq!(&answer, b"HTTP/1.1 200");
    socket
}

/// Whether `bytes` are somewhere in `all`.
fn is_in(bytes: &[u8], all: &[u8]) -> bool {
    all.windows(bytes.len()).any(|window| window == bytes)
}

#[tokio::test]
async fn peer_without_v2_support_is_refused_while_v2_data_exists() {
    let b = Member::start(0xb).await;
    b.peers.add(0xa, &["http://127.0.0.1:1".to_owned()]);
    let post = message(MessageType::MsgHeartbeat, 0xa, 0xb, 3).encode_to_vec();
    let too_new = PROPER.replace("3.5.1", "3.6.0");
    assert_eq!(ask(&b, "POST /raft", &too_new, &post).await.0, 204);
    b.host.has_v2.store(true, Ordering::Relaxed);
    let refusal = (412, "incompatible version\n".to_owned());
    assert_eq!(ask(&b, "POST /raft", &too_new, &post).await, refusal);
    assert_eq!(
        ask(&b, "GET /raft/stream/msgapp/a", &format!("{too_new}X-Raft-To: b\r\n"), b"").await,
        refusal
    );
    let ours = format!("{too_new}X-Etcd-Reads-V2: true\r\n");
    for able in [PROPER, &ours] {
        assert_eq!(ask(&b, "POST /raft", able, &post).await.0, 204);
    }
}

#[tokio::test]
async fn latest_headers_decide_whether_a_peer_declares_failover() {
    let b = Member::start(0xb).await;
    b.peers.add(0xa, &[]);
    assert!(!b.peers.declares_failover(0xa));
    let post = message(MessageType::MsgHeartbeat, 0xa, 0xb, 3).encode_to_vec();
    let earlier = format!("{PROPER}X-Etcd-Reads-V2: true\r\n");
    let current = format!("{earlier}X-Oxetcd-Failover: true\r\n");
    for headers in [&current, PROPER, &current, &earlier] {
        assert_eq!(ask(&b, "POST /raft", headers, &post).await.0, 204);
        assert_eq!(b.peers.declares_failover(0xa), headers == current);
    }
}

#[tokio::test]
async fn v2_entries_are_not_sent_to_peers_without_v2_support() {
    let mut b = Member::start(0xb).await;
    b.peers.add(0xa, &["http://127.0.0.1:1".to_owned()]);
    let mut stream = dial(&b, &PROPER.replace("3.5.1", "3.6.0")).await;
    let of_v2 = append(0xb, 0xa, 5, &["v2 one"]);
    let other = append(0xb, 0xa, 6, &["v3 one"]);
    let mut proposal = append(0xb, 0xa, 0, &["v2 two"]);
    proposal.r#type = Some(MessageType::MsgProp.into());
    b.peers.send(vec![of_v2, proposal.clone(), other]);
    let mut read = Vec::new();
    while !is_in(b"v3 one", &read) {
        assert!(stream.read_buf(&mut read).await.unwrap() > 0);
    }
    assert!(!is_in(b"v2 ", &read));
    let back = b.told(|told| match told {
        Told::Undelivered(message) => Some(*message),
        _ => None,
    });
    assert_eq!(back.await, proposal);
    // Once the host has v2 data, this peer gets neither messages nor snapshots.
    b.host.has_v2.store(true, Ordering::Relaxed);
    b.peers.send(vec![snapshot(0xb, 0xa, 9), message(MessageType::MsgHeartbeat, 0xb, 0xa, 3)]);
    let sent = b.told(|told| match told {
        Told::SnapshotSent(id, arrived) => Some((id, arrived)),
        _ => None,
    });
    assert_eq!(sent.await, (0xa, false));
    assert_eq!(b.peers.active_since(0xa), None);
}

#[tokio::test]
async fn a_newer_stream_takes_the_place_of_the_older() {
    let b = Member::start(0xb).await;
    b.peers.add(0xa, &["http://127.0.0.1:1".to_owned()]);
    let mut old = dial(&b, PROPER).await;
    let mut new = dial(&b, PROPER).await;
    let vote = message(MessageType::MsgVote, b.id, 0xa, 3);
    b.peers.send(vec![vote.clone()]);
    let mut frame = BytesMut::new();
    encode_message(&vote, &mut frame);
    // The rest of the head, then one chunk that is the frame.
    let mut read = Vec::new();
    while !is_in(&frame, &read) {
        assert!(new.read_buf(&mut read).await.unwrap() > 0);
    }
    let mut rest = Vec::new();
    while !rest.ends_with(b"0\r\n\r\n") {
        assert!(old.read_buf(&mut rest).await.unwrap() > 0, "the old stream ends in order");
    }
    assert!(!is_in(&frame, &rest));
}
