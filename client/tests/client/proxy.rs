//! A TCP proxy between a client and its member that fails at any byte or message, in either direction.

mod frames;

use frames::Frames;
use std::{
    net::SocketAddr,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream, tcp::OwnedReadHalf, tcp::OwnedWriteHalf},
    sync::watch,
    task::JoinHandle,
};

const BUFFER_BYTES: usize = 16 * 1024;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Direction {
    Requests,
    Answers,
}

/// How much passes before a fault, over all connections.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Position {
    Byte(usize),
    Message(usize),
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Fault {
    /// All connections are closed.
    Cut,
    /// The rest of this direction of the connection comes so much later.
    Hold(Duration),
    /// The rest of this direction never comes, and the connection is closed so much later.
    Swallow(Duration),
}

/// Passes connections on, until told otherwise. Its address stays, wherever its target goes.
pub(crate) struct Proxy {
    address: SocketAddr,
    state: Arc<State>,
    task: JoinHandle<()>,
}

struct State {
    target: Mutex<Option<String>>,
    plan: Mutex<Option<(Direction, Position, Fault)>>,
    /// Counts the cuts: a connection lives through none.
    cuts: watch::Sender<u64>,
    frozen: watch::Sender<bool>,
}

impl Proxy {
    pub(crate) async fn start(target: Option<&str>) -> Proxy {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("it is bound");
        let state = Arc::new(State {
            target: Mutex::new(target.map(str::to_owned)),
            plan: Mutex::new(None),
            cuts: watch::Sender::new(0),
            frozen: watch::Sender::new(false),
        });
        let task = tokio::spawn(accept(listener, state.clone()));
        Proxy { address, state, task }
    }

    pub(crate) fn address(&self) -> String {
        self.address.to_string()
    }

    /// Where new connections lead.
    pub(crate) fn point_at(&self, target: &str) {
        *self.state.target.lock().unwrap_or_else(PoisonError::into_inner) = Some(target.to_owned());
    }

    /// Closes all connections. New ones are welcome.
    pub(crate) fn cut(&self) {
        self.state.cut();
    }

    /// Lets so many bytes of answers pass, and closes all connections then.
    pub(crate) fn cut_after(&self, bytes: usize) {
        self.fail_at(Direction::Answers, Position::Byte(bytes), Fault::Cut);
    }

    /// Plans one fault, in place of any that has not happened yet.
    pub(crate) fn fail_at(&self, direction: Direction, position: Position, fault: Fault) {
        *self.state.plan.lock().unwrap_or_else(PoisonError::into_inner) = Some((direction, position, fault));
    }

    /// Cancels the planned fault; `false` if it has happened.
    pub(crate) fn cancel_fault(&self) -> bool {
        self.state.plan.lock().unwrap_or_else(PoisonError::into_inner).take().is_some()
    }

    /// While frozen, no bytes pass and neither side gets an error.
    pub(crate) fn freeze(&self, frozen: bool) {
        self.state.frozen.send_replace(frozen);
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.task.abort();
        self.cut();
    }
}

impl State {
    fn cut(&self) {
        self.cuts.send_modify(|cuts| *cuts += 1);
    }

    /// The fault within the next `count` bytes, in which `messages` begin, and its offset.
    fn due(&self, direction: Direction, count: usize, messages: &[usize]) -> Option<(usize, Fault)> {
        let mut plan = self.plan.lock().unwrap_or_else(PoisonError::into_inner);
        let (_, position, _) = plan.as_mut().filter(|(planned, ..)| *planned == direction)?;
        let (offset, passing, left) = match position {
            Position::Byte(left) => ((*left < count).then_some(*left), count, left),
            Position::Message(left) => (messages.get(*left).copied(), messages.len(), left),
        };
        *left = left.saturating_sub(passing);
        Some((offset?, plan.take()?.2))
    }
}

async fn accept(listener: TcpListener, state: Arc<State>) {
    while let Ok((near, _)) = listener.accept().await {
        let state = state.clone();
        let cut = state.cuts.subscribe();
        tokio::spawn(async move {
            let target = state.target.lock().unwrap_or_else(PoisonError::into_inner).clone();
            let Some(target) = target else { return };
            let Ok(far) = TcpStream::connect(target).await else { return };
            let (_, _) = (near.set_nodelay(true), far.set_nodelay(true));
            let (near_read, near_write) = near.into_split();
            let (far_read, far_write) = far.into_split();
            let mut over = cut.clone();
            tokio::select! {
                () = pump(near_read, far_write, state.clone(), Direction::Requests) => {}
                () = pump(far_read, near_write, state, Direction::Answers) => {}
                _ = over.changed() => {}
            }
        });
    }
}

async fn pump(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, state: Arc<State>, direction: Direction) {
    let mut frames = Frames::new(direction);
    let mut buffer = vec![0; BUFFER_BYTES];
    let mut frozen = state.frozen.subscribe();
    while let Ok(count @ 1..) = from.read(&mut buffer).await {
        if frozen.wait_for(|frozen| !frozen).await.is_err() {
            return;
        }
        let due = state.due(direction, count, &frames.messages(&buffer[..count]));
        let (before, rest) = buffer[..count].split_at(due.map_or(count, |(offset, _)| offset));
        if to.write_all(before).await.is_err() {
            return;
        }
        match due {
            None => continue,
            Some((_, Fault::Cut)) => return state.cut(),
            Some((_, Fault::Swallow(time))) => return tokio::time::sleep(time).await,
            Some((_, Fault::Hold(time))) => tokio::time::sleep(time).await,
        }
        if to.write_all(rest).await.is_err() {
            return;
        }
    }
}
