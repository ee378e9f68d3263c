//! A TCP relay on loopback, for injecting network faults.
//!
//! The relay listens, dials its target and cuts connections. The test's `serve` function gets each
//! [`Connection`], and decides which bytes pass and when. [`Connection::forward`] passes them all.

use std::{
    io,
    net::{Ipv4Addr, Shutdown, SocketAddr},
    os::fd::OwnedFd,
    thread,
};
use tokio::{
    io::AsyncReadExt,
    net::{
        TcpListener, TcpSocket, TcpStream,
        tcp::{OwnedReadHalf, OwnedWriteHalf},
    },
    sync::{mpsc, oneshot, watch},
    task::JoinSet,
};

/// A listener that keeps its address while its target changes. Dropping it closes all its connections.
pub struct Relay {
    address: SocketAddr,
    /// The accept loop exits when this sender is dropped.
    target: watch::Sender<Option<String>>,
    cutter: Cutter,
    switches: mpsc::UnboundedSender<Switch>,
    /// Keeps the port while the relay does not listen.
    _reservation: TcpSocket,
}

/// Asks the accept loop to close or reopen its listener.
struct Switch {
    refuses: bool,
    done: oneshot::Sender<()>,
}

impl Relay {
    /// Starts a relay on the current runtime. It closes every connection until [`Relay::set_target`] is
    /// called.
    ///
    /// `serve` is called in the order in which connections arrive; its futures run concurrently.
    pub fn start<F>(serve: impl FnMut(Connection) -> F + Send + 'static) -> Relay
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let (relay, acceptor) = Relay::bind();
        tokio::spawn(acceptor.run(serve));
        relay
    }

    /// [`Relay::start`] on a thread of its own, for tests that have no runtime or that block it.
    pub fn start_on_thread<F>(serve: impl FnMut(Connection) -> F + Send + 'static) -> Relay
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let (relay, acceptor) = Relay::bind();
        thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            runtime.expect("a runtime").block_on(acceptor.run(serve));
        });
        relay
    }

    fn bind() -> (Relay, Acceptor) {
        let reservation = TcpSocket::new_v4().expect("a socket");
        reservation.bind((Ipv4Addr::LOCALHOST, 0).into()).expect("a free port");
        reservation.set_reuseaddr(true).expect("the socket is open");
        let address = reservation.local_addr().expect("the socket is bound");
        let listener = std::net::TcpListener::bind(address).expect("the port is reserved");
        listener.set_nonblocking(true).expect("the socket is open");
        let target = watch::Sender::new(None);
        let cutter = Cutter(watch::Sender::new(()));
        let (switches, requested) = mpsc::unbounded_channel();
        let acceptor =
            Acceptor { listener, target: target.subscribe(), cutter: cutter.clone(), switches: requested };
        let relay = Relay { address, target, cutter, switches, _reservation: reservation };
        (relay, acceptor)
    }

    /// The address that clients dial.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Sets the `host:port` that new connections lead to.
    pub fn set_target(&self, target: impl ToString) {
        self.target.send_replace(Some(target.to_string()));
    }

    /// Sets whether the kernel refuses new connections, as it does for a dead process. Open ones are not
    /// affected.
    pub async fn refuse_dials(&self, refuses: bool) {
        let (done, switched) = oneshot::channel();
        let _ = self.switches.send(Switch { refuses, done });
        switched.await.expect("the accept loop runs");
    }

    /// Closes all open connections. New ones are still accepted.
    pub fn cut(&self) {
        self.cutter.cut();
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        // Stops the traffic now, not only when the accept loop next runs.
        self.cut();
    }
}

/// A handle with which one connection can close all connections of its relay.
#[derive(Clone)]
pub struct Cutter(watch::Sender<()>);

impl Cutter {
    /// See [`Relay::cut`].
    pub fn cut(&self) {
        self.0.send_replace(());
    }
}

/// The state of a relay's accept loop.
struct Acceptor {
    listener: std::net::TcpListener,
    target: watch::Receiver<Option<String>>,
    switches: mpsc::UnboundedReceiver<Switch>,
    cutter: Cutter,
}

impl Acceptor {
    async fn run<F>(mut self, mut serve: impl FnMut(Connection) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let address = self.listener.local_addr().expect("the socket is bound");
        let mut listener = Some(TcpListener::from_std(self.listener).expect("the runtime has I/O"));
        let mut connections = JoinSet::new();
        loop {
            let accepted = tokio::select! {
                            biased;
                            changed = self.target.changed() => if changed.is_ok() { continue } else { return },
                            Some(_) = connections.join_next() => continue,
                            Some(Switch { refuses, done }) = self.switches.recv() => {
                                if refuses {
                                    if let Some(listener) = listener.take() {
            stop_listening(listener);
            }
                                } else if listener.is_none() {
                                    listener = Some(TcpListener::bind(address).await.expect("the port is reserved"));
                                }
                                let _ = done.send(());
                                continue;
                            }
                            Some(accepted) = async { Some(listener.as_ref()?.accept().await) } => accepted,
                        };
            let Ok((client, _)) = accepted else { continue };
            // Subscribe first: a cut that follows a change of target must reach connections to the old
            // target.
            let mut cuts = self.cutter.0.subscribe();
            let Some(target) = self.target.borrow().clone() else { continue };
            let serving = serve(Connection { client, target, cutter: self.cutter.clone() });
            connections.spawn(async move {
                tokio::select! {
                    biased;
                    _ = cuts.changed() => {}
                    () = serving => {}
                }
            });
        }
    }
}

/// Makes the kernel refuse connections at once. Closing `listener` would not: a child process that another
/// test has just forked holds the socket until it executes its program.
fn stop_listening(listener: TcpListener) {
    let socket = OwnedFd::from(listener.into_std().expect("the socket is open"));
    // Not every system can shut a listener down. Closing it is then the best that can be done.
    let _ = std::net::TcpStream::from(socket).shutdown(Shutdown::Both);
}

/// An accepted connection whose target has not been dialled yet.
pub struct Connection {
    /// The socket to the client.
    pub client: TcpStream,
    /// Closes all connections of the relay, this one included.
    pub cutter: Cutter,
    target: String,
}

impl Connection {
    /// Dials the target. Returns the pipe of requests, which leads to the target, and the pipe of responses.
    ///
    /// # Errors
    /// If the target cannot be reached. The client's socket is closed then.
    pub async fn dial(self) -> io::Result<(Pipe, Pipe)> {
        let server = TcpStream::connect(self.target).await?;
        // Heartbeats are small and must not wait for more bytes.
        let _ = self.client.set_nodelay(true);
        let _ = server.set_nodelay(true);
        let (from_client, to_client) = self.client.into_split();
        let (from_server, to_server) = server.into_split();
        Ok((Pipe { from: from_client, to: to_server }, Pipe { from: from_server, to: to_client }))
    }

    /// Forwards both directions until either side closes.
    pub async fn forward(self) {
        let Ok((mut requests, mut responses)) = self.dial().await else { return };
        tokio::select! {
            () = requests.forward() => {}
            () = responses.forward() => {}
        }
    }
}

/// One direction of a connection. The receiver sees the end of the stream when the pipe is dropped.
pub struct Pipe {
    /// The sender's socket.
    pub from: OwnedReadHalf,
    /// The receiver's socket.
    pub to: OwnedWriteHalf,
}

impl Pipe {
    /// Forwards bytes until the sender closes or a socket fails.
    pub async fn forward(&mut self) {
        self.forward_up_to(u64::MAX).await;
    }

    /// [`Pipe::forward`], but returns after `limit_bytes` and leaves the rest unread.
    pub async fn forward_up_to(&mut self, limit_bytes: u64) {
        let _ = tokio::io::copy(&mut (&mut self.from).take(limit_bytes), &mut self.to).await;
    }
}
