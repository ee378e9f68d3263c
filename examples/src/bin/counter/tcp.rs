//! Raft's messages over TCP, each after its length. There is no authentication: use it on a trusted network
//! only.

use oxetcd_consensus::{Transport, decode_message, encode_message, raftpb::Message};
use std::{
    collections::BTreeMap,
    io::{self, BufReader, Read, Write},
    net::{SocketAddr, TcpListener, TcpStream},
    sync::mpsc::{SyncSender, sync_channel},
    thread,
    time::Duration,
};

const QUEUED_MESSAGES: usize = 1024;
const TIMEOUT: Duration = Duration::from_secs(2);

/// A queue and a thread for each peer, so that sending never blocks.
#[derive(Default)]
pub(crate) struct Peers(BTreeMap<u64, SyncSender<Message>>);

impl Peers {
    pub(crate) fn set_address(&mut self, id: u64, address: SocketAddr) {
        let (queue, queued) = sync_channel(QUEUED_MESSAGES);
        self.0.insert(id, queue);
        thread::spawn(move || {
            let mut stream = None;
            for message in queued {
                // After an error the message may have arrived, so it is not sent again.
                stream = write(stream, address, &message).ok();
            }
        });
    }
}

impl Transport for Peers {
    fn send(&mut self, messages: Vec<Message>) {
        for message in messages {
            if let Some(queue) = self.0.get(&message.to()) {
                // A full queue loses the message, which raft tolerates.
                _ = queue.try_send(message);
            }
        }
    }
}

fn write(stream: Option<TcpStream>, address: SocketAddr, message: &Message) -> io::Result<TcpStream> {
    let mut stream = stream.map_or_else(|| connect(address), Ok)?;
    let bytes = encode_message(message);
    stream.write_all(&[&(bytes.len() as u64).to_be_bytes()[..], &bytes].concat())?;
    Ok(stream)
}

fn connect(address: SocketAddr) -> io::Result<TcpStream> {
    let stream = TcpStream::connect_timeout(&address, TIMEOUT)?;
    stream.set_nodelay(true)?;
    stream.set_write_timeout(Some(TIMEOUT))?;
    Ok(stream)
}

/// Passes the messages of all connections to `deliver`, forever.
pub(crate) fn serve(listener: &TcpListener, deliver: impl Fn(Message) + Clone + Send + 'static) {
    for stream in listener.incoming().flatten() {
        let deliver = deliver.clone();
        let mut stream = BufReader::new(stream);
        thread::spawn(move || {
            loop {
                match read(&mut stream) {
                    Ok(message) => deliver(message),
                    Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => break,
                    Err(error) => break eprintln!("closed a peer's connection: {error}"),
                }
            }
        });
    }
}

fn read(stream: &mut impl Read) -> io::Result<Message> {
    let mut length = [0; 8];
    stream.read_exact(&mut length)?;
    let length = u64::from_be_bytes(length);
    // The buffer grows with what arrives, so a wrong length allocates nothing.
    let mut bytes = Vec::new();
    if stream.take(length).read_to_end(&mut bytes)? as u64 != length {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    decode_message(bytes)
}
