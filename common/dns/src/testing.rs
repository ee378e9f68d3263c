//! A name server for tests, on a free loopback port.

use hickory_proto::{
    op::{Message, MessageType, ResponseCode},
    rr::{
        RData, Record,
        rdata::{CNAME, PTR, SRV},
    },
};
use std::{
    net::{SocketAddr, UdpSocket},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread::JoinHandle,
};

/// The name server. It answers until it is dropped.
#[derive(Debug)]
pub struct NameServer {
    address: SocketAddr,
    over: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl NameServer {
    /// Starts serving. Each record is a name such as `_etcd-client._tcp.example.org`, a host and a port; port
    /// 0 makes the name a CNAME of the host. Names like `1.0.0.127.in-addr.arpa` get PTR records. All other
    /// names get NXDOMAIN.
    ///
    /// # Panics
    /// When there is no free port, or a host is not a valid DNS name.
    pub fn start<'a>(records: impl IntoIterator<Item = (&'a str, &'a str, u16)>) -> NameServer {
        NameServer::start_with(records, false)
    }

    /// Starts a recursive server, which returns a CNAME and its target's records in one response, and serves
    /// only names that begin with `_etcd`.
    ///
    /// # Panics
    /// As [`NameServer::start`].
    pub fn start_recursive<'a>(records: impl IntoIterator<Item = (&'a str, &'a str, u16)>) -> NameServer {
        NameServer::start_with(records, true)
    }

    fn start_with<'a>(
        records: impl IntoIterator<Item = (&'a str, &'a str, u16)>,
        recurses: bool,
    ) -> NameServer {
        let known = records.into_iter().map(|(name, host, port)| {
            let target = host.parse().expect("a host is a name");
            (format!("{}.", name.trim_end_matches('.')), SRV::new(1, 1, port, target))
        });
        let known: Vec<_> = known.collect();
        let socket = UdpSocket::bind("127.0.0.1:0").expect("a port is free");
        let address = socket.local_addr().expect("it is bound");
        let over = Arc::new(AtomicBool::new(false));
        let ends = over.clone();
        let thread = std::thread::spawn(move || serve(&socket, &known, recurses, &ends));
        NameServer { address, over, thread: Some(thread) }
    }

    /// Its UDP address.
    pub fn address(&self) -> SocketAddr {
        self.address
    }
}

impl Drop for NameServer {
    fn drop(&mut self) {
        self.over.store(true, Ordering::Release);
        // Any datagram wakes the thread.
        let _ = UdpSocket::bind("127.0.0.1:0").and_then(|socket| socket.send_to(&[], self.address));
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

fn serve(socket: &UdpSocket, known: &[(String, SRV)], recurses: bool, over: &AtomicBool) {
    let mut buffer = [0; 1500];
    while let Ok((count, from)) = socket.recv_from(&mut buffer) {
        if over.load(Ordering::Acquire) {
            return;
        }
        let answer =
            Message::from_vec(&buffer[..count]).ok().and_then(|question| answer(question, known, recurses));
        if let Some(answer) = answer {
            let _ = socket.send_to(&answer, from);
        }
    }
}

fn answer(mut message: Message, known: &[(String, SRV)], recurses: bool) -> Option<Vec<u8>> {
    let mut next = Some(message.queries.first()?.name().clone());
    message.metadata.message_type = MessageType::Response;
    message.metadata.response_code = ResponseCode::NXDomain;
    next.take_if(|name| recurses && !name.to_ascii().starts_with("_etcd"));
    while let Some(name) = next.take() {
        let text = name.to_ascii();
        for (_, record) in known.iter().filter(|(known, _)| known.eq_ignore_ascii_case(&text)) {
            message.metadata.response_code = ResponseCode::NoError;
            let data = match record.port {
                _ if text.ends_with(".arpa.") => RData::PTR(PTR(record.target.clone())),
                0 => {
                    // The limit ends a CNAME loop.
                    next = (recurses && message.answers.len() < known.len()).then(|| record.target.clone());
                    RData::CNAME(CNAME(record.target.clone()))
                }
                _ => RData::SRV(record.clone()),
            };
            message.add_answer(Record::from_rdata(name.clone(), 60, data));
        }
    }
    message.to_vec().ok()
}
