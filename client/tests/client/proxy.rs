//! A TCP proxy between a client and its member that fails at any byte or message, in either direction.

mod frames;

use frames::Frames;
use oxetcd_testkit::relay::{Connection, Cutter, Pipe, Relay};
use std::{
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    sync::watch,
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
    /// Delays the remaining bytes in this direction by the duration.
    Hold(Duration),
    /// Discards the remaining bytes in this direction, and closes the connection after the duration.
    Swallow(Duration),
}

/// Passes connections on, until told otherwise. Its address stays, wherever its target goes.
pub(crate) struct Proxy {
    relay: Relay,
    state: Arc<State>,
}

struct State {
    plan: Mutex<Option<(Direction, Position, Fault)>>,
    frozen: watch::Sender<bool>,
}

impl Proxy {
    pub(crate) async fn start(target: Option<&str>) -> Proxy {
        let state = Arc::new(State { plan: Mutex::new(None), frozen: watch::Sender::new(false) });
        let shared = state.clone();
        let relay = Relay::start(move |connection| serve(connection, shared.clone()));
        if let Some(target) = target {
            relay.set_target(target);
        }
        Proxy { relay, state }
    }

    pub(crate) fn address(&self) -> String {
        self.relay.address().to_string()
    }

    /// Where new connections lead.
    pub(crate) fn point_at(&self, target: &str) {
        self.relay.set_target(target);
    }

    /// Closes all connections. New ones are welcome.
    pub(crate) fn cut(&self) {
        self.relay.cut();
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

impl State {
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

async fn serve(connection: Connection, state: Arc<State>) {
    let cutter = connection.cutter.clone();
    let Ok((requests, answers)) = connection.dial().await else { return };
    tokio::select! {
        () = pump(requests, Direction::Requests, &state, &cutter) => {}
        () = pump(answers, Direction::Answers, &state, &cutter) => {}
    }
}

/// Forwards one direction, and injects the planned fault when it is due.
async fn pump(Pipe { mut from, mut to }: Pipe, direction: Direction, state: &State, cutter: &Cutter) {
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
            Some((_, Fault::Cut)) => return cutter.cut(),
            Some((_, Fault::Swallow(time))) => return tokio::time::sleep(time).await,
            Some((_, Fault::Hold(time))) => tokio::time::sleep(time).await,
        }
        if to.write_all(rest).await.is_err() {
            return;
        }
    }
}
