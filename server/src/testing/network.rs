//! The network of a test cluster: a proxy before each port of each member, which can cut or hold connections.

use std::{
    collections::BTreeSet,
    io,
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{
        TcpSocket, TcpStream,
        tcp::{ReadHalf, WriteHalf},
    },
    runtime::Handle,
    sync::watch,
};

const BUFFER_BYTES: usize = 16 << 10;
const BACKLOG: u32 = 1024;

/// A port reserved for a member's whole life. The socket is bound but never listens.
pub(super) struct Port {
    pub(super) url: String,
    address: SocketAddr,
    _socket: TcpSocket,
}

fn bind(address: SocketAddr) -> io::Result<TcpSocket> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseport(true)?;
    socket.bind(address)?;
    Ok(socket)
}

impl Port {
    fn reserve() -> io::Result<Port> {
        let socket = bind((Ipv4Addr::LOCALHOST, 0).into())?;
        let address = socket.local_addr()?;
        Ok(Port { url: format!("http://{address}"), address, _socket: socket })
    }
}

/// The proxy's port, and the member's behind it.
pub(super) struct Route {
    pub(super) advertised: Port,
    pub(super) listening: Port,
}

impl Route {
    pub(super) fn reserve() -> io::Result<Route> {
        Ok(Route { advertised: Port::reserve()?, listening: Port::reserve()? })
    }
}

/// The active faults. Members are identified by their number at the cluster's start.
#[derive(Default)]
pub(super) struct Faults {
    /// One side of the partition.
    pub(super) apart: BTreeSet<usize>,
    pub(super) held: BTreeSet<usize>,
}

/// The ends of a connection.
#[derive(Clone, Copy)]
pub(super) struct Link {
    /// `None` for a client, and for a member's request that is no raft message: those do not name their
    /// sender.
    pub(super) from: Option<usize>,
    pub(super) to: usize,
}

impl Faults {
    pub(super) fn cuts(&self, link: Link) -> bool {
        link.from.is_some_and(|from| self.apart.contains(&from) != self.apart.contains(&link.to))
    }

    pub(super) fn holds(&self, link: Link) -> bool {
        self.held.contains(&link.to) || link.from.is_some_and(|from| self.held.contains(&from))
    }
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Traffic {
    Client,
    Peer,
}

pub(super) struct Network {
    /// By member number.
    pub(super) peer_urls: Vec<String>,
    pub(super) faults: watch::Sender<Faults>,
}

impl Network {
    /// Runs the proxy of `route` for as long as `runtime` lives.
    pub(super) fn serve(
        self: &Arc<Self>,
        runtime: &Handle,
        route: &Route,
        to: usize,
        traffic: Traffic,
    ) -> io::Result<()> {
        let _entered = runtime.enter();
        let listener = bind(route.advertised.address)?.listen(BACKLOG)?;
        let target = route.listening.address;
        let network = self.clone();
        runtime.spawn(async move {
            loop {
                let Ok((caller, _)) = listener.accept().await else {
                    tokio::task::yield_now().await;
                    continue;
                };
                tokio::spawn(network.clone().relay(caller, target, to, traffic));
            }
        });
        Ok(())
    }

    async fn relay(
        self: Arc<Self>,
        mut caller: TcpStream,
        target: SocketAddr,
        to: usize,
        traffic: Traffic,
    ) -> io::Result<()> {
        let mut head = Vec::new();
        while traffic == Traffic::Peer
            && !head.windows(4).any(|end| end == b"\r\n\r\n")
            && head.len() < BUFFER_BYTES
        {
            if caller.read_buf(&mut head).await? == 0 {
                return Ok(());
            }
        }
        let link = Link { from: self.sender_of(&head), to };
        let mut member = TcpStream::connect(target).await?;
        caller.set_nodelay(true)?;
        member.set_nodelay(true)?;
        let (from_caller, to_caller) = caller.split();
        let (from_member, to_member) = member.split();
        let requests = self.copy(link, head, from_caller, to_member);
        let responses = self.copy(link, Vec::new(), from_member, to_caller);
        let mut faults = self.faults.subscribe();
        tokio::select! {
            biased;
            () = async { drop(faults.wait_for(|faults| faults.cuts(link)).await) } => Ok(()),
            copied = async { tokio::try_join!(requests, responses) } => copied.map(drop),
        }
    }

    /// The member whose peer URL is in the head of a request.
    fn sender_of(&self, head: &[u8]) -> Option<usize> {
        let head = String::from_utf8_lossy(head);
        let url = head.lines().find_map(|line| line.strip_prefix("x-peerurls: "))?;
        self.peer_urls.iter().position(|known| known == url)
    }

    /// Sends `bytes`, and then the rest of `source`.
    async fn copy(
        &self,
        link: Link,
        mut bytes: Vec<u8>,
        mut source: ReadHalf<'_>,
        mut sink: WriteHalf<'_>,
    ) -> io::Result<()> {
        let mut faults = self.faults.subscribe();
        bytes.reserve(BUFFER_BYTES);
        loop {
            let has_ended = bytes.is_empty() && source.read_buf(&mut bytes).await? == 0;
            drop(faults.wait_for(|faults| !faults.holds(link)).await);
            if has_ended {
                return sink.shutdown().await;
            }
            sink.write_all(&bytes).await?;
            bytes.clear();
        }
    }
}
