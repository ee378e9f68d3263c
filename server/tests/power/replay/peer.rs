//! Plays a member's peer. It refuses streams, so the member posts each of its messages in a request of its
//! own.

use super::recording::PATIENCE;
use oxetcd_consensus::{
    decode_message, encode_message,
    raftpb::{Message, MessageType},
};
use oxetcd_testkit::http::Answer;
use std::{
    io::{self, BufRead, BufReader, Read, Write},
    net::{SocketAddr, TcpListener, TcpStream},
    sync::mpsc::{self, Receiver, Sender},
    thread,
    time::{Duration, Instant},
};

/// A member may drop any message, and ignores requests for votes just after its start.
const RESEND_AFTER: Duration = Duration::from_millis(500);

/// A member's identity.
#[derive(Clone, Copy)]
pub(super) struct Identity {
    pub(super) cluster_id: u64,
    pub(super) id: u64,
    pub(super) address: SocketAddr,
}

pub(super) struct Peer {
    own: Identity,
    member: Identity,
    received: Receiver<Message>,
}

impl Peer {
    /// Takes the place of the stopped member `own`, until the test program ends.
    pub(super) fn new(own: Identity, member: Identity) -> Peer {
        let listener = TcpListener::bind(own.address).unwrap();
        let (sender, received) = mpsc::channel();
        thread::spawn(move || {
            for socket in listener.incoming().flatten() {
                let sender = sender.clone();
                thread::spawn(move || serve(&socket, &sender));
            }
        });
        Peer { own, member, received }
    }

    /// Sends `messages` until the member sends one that `is_response` accepts, and returns the bytes of that.
    pub(super) fn ask(&self, messages: &[Message], is_response: impl Fn(&Message) -> bool) -> Vec<u8> {
        let deadline = Instant::now() + PATIENCE;
        while Instant::now() < deadline {
            for message in messages {
                self.send(message.clone(), &[]);
            }
            let resend_at = Instant::now() + RESEND_AFTER;
            while let Ok(sent) =
                self.received.recv_timeout(resend_at.saturating_duration_since(Instant::now()))
            {
                if is_response(&sent) {
                    return encode_message(&sent);
                }
            }
        }
        panic!("no response to {messages:?}");
    }

    /// Sends `message`, and `database` with it if it is a snapshot.
    pub(super) fn send(&self, message: Message, database: &[u8]) {
        let is_snapshot = message.r#type() == MessageType::MsgSnap;
        let message =
            encode_message(&Message { from: Some(self.own.id), to: Some(self.member.id), ..message });
        let (path, body) = if is_snapshot {
            ("/raft/snapshot", [&(message.len() as u64).to_be_bytes()[..], &message, database].concat())
        } else {
            ("/raft", message)
        };
        let head = format!(
            "POST {path} HTTP/1.1\r\nHost: member\r\nX-Server-Version: 3.7.1\r\nX-Server-From: {:x}\r\n\
             X-Etcd-Cluster-ID: {:x}\r\nContent-Length: {}\r\n\r\n",
            self.own.id,
            self.own.cluster_id,
            body.len()
        );
        let mut socket = TcpStream::connect(self.member.address).unwrap();
        socket.set_read_timeout(Some(PATIENCE)).unwrap();
        socket.write_all(&[head.as_bytes(), &body].concat()).unwrap();
        assert_eq!(Answer::read_head(&mut BufReader::new(socket)).unwrap().status, 204);
    }
}

fn serve(mut socket: &TcpStream, received: &Sender<Message>) -> io::Result<()> {
    let mut input = BufReader::new(socket);
    loop {
        let lines = input.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty());
        let head: Vec<String> = lines.map(|line| line.to_lowercase()).collect();
        if !head.first().is_some_and(|line| line.starts_with("post /raft ")) {
            return socket
                .write_all(b"HTTP/1.1 404 Not Found\r\nConnection: close\r\nContent-Length: 0\r\n\r\n");
        }
        let length = head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
        let mut body = vec![0; length.unwrap_or(0)];
        input.read_exact(&mut body)?;
        // The receiver is gone once the recording has ended.
        let _ = received.send(decode_message(body)?);
        socket.write_all(b"HTTP/1.1 204 No Content\r\n\r\n")?;
    }
}
