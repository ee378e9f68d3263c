//! A request that is given up frees its body, even if the peer keeps the connection open and reads nothing.
//! The body of a snapshot holds a view of the database.

use crate::support::{Member, Told, message, snapshot, until};
use bytes::Bytes;
use oxetcd_consensus::raftpb::{Entry, Message, MessageType};
use std::time::Duration;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};

const PEER: u64 = 0xb;
/// More than the kernel buffers for a connection.
const BODY_MIB: usize = 48;

/// Adds a peer, sends it `message`, and returns the peer's end of the post, of which only the first bytes are
/// read.
async fn post_to_frozen_peer(member: &Member, message: Message) -> TcpStream {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    member.peers.add(PEER, &[format!("http://{}", listener.local_addr().unwrap())]);
    member.peers.send(vec![message]);
    // Streams and probes stay open, since a failure would delay the post.
    let mut others = Vec::new();
    loop {
        let (mut socket, _) = listener.accept().await.unwrap();
        let mut method = [0; 4];
        socket.read_exact(&mut method).await.unwrap();
        if &method == b"POST" {
            return socket;
        }
        others.push(socket);
    }
}

/// A snapshot on its way to a frozen peer.
struct Transfer {
    sender: Member,
    socket: TcpStream,
    /// Every chunk of the database shares this buffer.
    chunk: Bytes,
}

impl Transfer {
    async fn start() -> Transfer {
        let sender = Member::start(0xa).await;
        let chunk = Bytes::from(vec![7; 1 << 20]);
        *sender.host.database.lock() = vec![Ok(chunk.clone()); BODY_MIB];
        let socket = post_to_frozen_peer(&sender, snapshot(sender.id, PEER, 9)).await;
        sender.host.database.lock().clear();
        assert!(!chunk.is_unique());
        Transfer { sender, socket, chunk }
    }

    async fn fails_and_releases_the_database(mut self) {
        let result = async {
            loop {
                if let Told::SnapshotSent(PEER, arrived) = self.sender.told.recv().await.unwrap() {
                    return arrived;
                }
            }
        };
        assert_eq!(tokio::time::timeout(Duration::from_secs(120), result).await, Ok(false));
        until(|| self.chunk.is_unique()).await;
    }
}

#[tokio::test]
async fn removing_the_receiver_releases_the_database() {
    let transfer = Transfer::start().await;
    transfer.sender.peers.remove(PEER);
    transfer.fails_and_releases_the_database().await;
}

#[tokio::test]
async fn stopping_the_transport_releases_the_database() {
    let transfer = Transfer::start().await;
    transfer.sender.peers.stop();
    transfer.fails_and_releases_the_database().await;
}

#[tokio::test]
async fn an_early_refusal_releases_the_database() {
    let mut transfer = Transfer::start().await;
    let refusal = b"HTTP/1.1 500 Internal Server Error\r\nContent-Length: 0\r\n\r\n";
    transfer.socket.write_all(refusal).await.unwrap();
    transfer.fails_and_releases_the_database().await;
}

#[tokio::test]
async fn a_half_closed_connection_releases_the_database() {
    let mut transfer = Transfer::start().await;
    transfer.socket.shutdown().await.unwrap();
    transfer.fails_and_releases_the_database().await;
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_stalled_transfer_releases_the_database() {
    Transfer::start().await.fails_and_releases_the_database().await;
}

#[tokio::test]
async fn an_abandoned_post_is_not_sent_to_its_end() {
    let sender = Member::start(0xa).await;
    let entries = vec![Entry { data: Some(vec![7; BODY_MIB << 20].into()), ..Default::default() }];
    let large = Message { entries, ..message(MessageType::MsgApp, sender.id, PEER, 1) };
    let mut socket = post_to_frozen_peer(&sender, large).await;
    sender.peers.remove(PEER);
    let mut sink = tokio::io::sink();
    let rest = tokio::time::timeout(Duration::from_secs(20), tokio::io::copy(&mut socket, &mut sink)).await;
    assert!(rest.expect("the connection stays open").unwrap_or(0) < (BODY_MIB << 20) as u64);
}
