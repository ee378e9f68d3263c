//! Runs a [`Session`] over real connections.

use super::{
    call::{self, Responses},
    session::{Action, Session},
};
use crate::{
    Client, Error, ErrorKind,
    refusals::Refusals,
    shared::{
        PendingWatch, queue,
        watch::{Command, Confirmation},
    },
};
use oxetcd_api::etcdserverpb::{ResponseHeader, WatchRequest, WatchResponse};
use std::{collections::HashMap, time::Duration};
use tokio::{
    sync::{mpsc, watch},
    time::Instant,
};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::Code;

/// The initial backoff before reopening a broken stream.
const FIRST_BACKOFF: Duration = Duration::from_millis(1);
/// The longest backoff.
const MAX_BACKOFF: Duration = Duration::from_millis(100);
/// The pause after a login has failed for a transient reason. Logins are expensive for a member.
const LOGIN_BACKOFF: Duration = Duration::from_millis(500);

/// How long a stream waits for the reader of a full queue. Not forever: unread streams use up the
/// connection's window.
const MAX_STALL: Duration = Duration::from_secs(1);

/// How long a stream that all members have refused waits at one member before it tries the others again,
/// which may have recovered in the meantime.
const LAST_RESORT_TIME: Duration = Duration::from_secs(5);

/// Starts the task that serves a stream. It exits when all senders are dropped.
pub(super) fn start(client: Client) -> mpsc::UnboundedSender<Command> {
    let (commands, receiver) = mpsc::unbounded_channel();
    client.inner.runtime.spawn(run(client.clone(), receiver));
    commands
}

async fn run(client: Client, commands: mpsc::UnboundedReceiver<Command>) {
    let mut driver =
        Driver { client, commands, session: Session::default(), handles: HashMap::new(), stalled: None };
    // No stream is opened before the first command.
    while let Some(first) = driver.commands.recv().await {
        let waiting = driver.apply(first);
        match driver.run(waiting).await {
            Some(error) => driver.fail(&error),
            None => return,
        }
    }
}

/// Why a stream ended.
enum Ended {
    /// All handles have been dropped.
    NoHandles,
    /// The stream failed, or the server closed it.
    Broken(Error),
}

impl Ended {
    /// An end after which the stream is reopened.
    fn unavailable(message: &str) -> Self {
        Ended::Broken(Error::Rpc { code: Code::Unavailable, message: message.to_owned() })
    }
}

struct Driver {
    client: Client,
    commands: mpsc::UnboundedReceiver<Command>,
    session: Session,
    handles: HashMap<u64, Handle>,
    /// The watch whose full queue keeps the stream from being read, and until when.
    stalled: Option<(u64, Instant)>,
}

/// The channels to a watch's handle.
struct Handle {
    sender: queue::Sender,
    outcome: watch::Sender<Confirmation>,
    pending: Option<PendingWatch>,
}

impl Handle {
    /// Reports the outcome of the create request. Only the first is kept; later ones are resumptions.
    fn confirm(&mut self, response: Result<ResponseHeader, Error>) {
        self.pending = None;
        self.outcome.send_if_modified(|confirmation| {
            let first = confirmation.is_none();
            if first {
                *confirmation = Some(response);
            }
            first
        });
    }
}

impl Driver {
    /// Reopens the stream until it fails permanently, or all handles have been dropped (`None`).
    async fn run(&mut self, mut waiting: Vec<Action>) -> Option<Error> {
        let mut backoff = FIRST_BACKOFF;
        let mut refusals = Refusals::default();
        let deadline = self.client.options.deadline();
        loop {
            let started = Instant::now();
            let (requests, receiver) = mpsc::unbounded_channel();
            waiting.retain(|action| !is_create(action));
            waiting.extend(self.session.connected());
            self.perform(std::mem::take(&mut waiting), &requests);
            let error = match self.serve(receiver, &requests, &mut refusals).await {
                Ended::NoHandles => return None,
                Ended::Broken(error) => error,
            };
            if !refusals.record(&error) {
                refusals.clear();
            }
            let renewed = match self.client.renew_token(&error, started).await {
                Ok(renewed) => renewed,
                // The next stream is rejected for its token too, which repeats the login.
                Err(error) if error.is_transient() && deadline.is_none_or(|at| Instant::now() < at) => {
                    tracing::warn!(%error, "failed to renew the auth token for a watch; retrying");
                    tokio::time::sleep(LOGIN_BACKOFF).await;
                    continue;
                }
                Err(error) => return Some(error),
            };
            let transient = matches!(error.code(), Code::Unavailable | Code::Internal)
                && !matches!(error, Error::Unreachable(_));
            if !renewed && (!transient || error.is_kind(ErrorKind::NoLeader)) {
                return Some(error);
            }
            tracing::debug!(%error, "watch stream broke; opening another");
            tokio::time::sleep(backoff).await;
            backoff = (backoff * 5 / 4).min(MAX_BACKOFF);
        }
    }

    /// Opens a stream. Servers send the response headers only with their first message, so commands are
    /// served meanwhile.
    async fn open(
        &mut self,
        receiver: mpsc::UnboundedReceiver<WatchRequest>,
        requests: &mpsc::UnboundedSender<WatchRequest>,
        refusals: &mut Refusals,
    ) -> Result<Responses, Ended> {
        let client = self.client.clone();
        let limit = client.inner.config.max_receive_bytes;
        let send = |channel, request| call::watch(channel, request, limit);
        let opening = client.open(UnboundedReceiverStream::new(receiver), refusals, send);
        tokio::pin!(opening);
        loop {
            tokio::select! {
                opened = &mut opening => return opened.map_err(Ended::Broken),
                command = self.commands.recv() => self.command(command.ok_or(Ended::NoHandles)?, requests),
            }
        }
    }

    /// Runs one stream to its end.
    async fn serve(
        &mut self,
        receiver: mpsc::UnboundedReceiver<WatchRequest>,
        requests: &mpsc::UnboundedSender<WatchRequest>,
        refusals: &mut Refusals,
    ) -> Ended {
        let mut stream = match self.open(receiver, requests, refusals).await {
            Ok(stream) => stream,
            Err(ended) => return ended,
        };
        // Reopening a stream would start its timeout again.
        let is_temporary = refusals.is_last_resort() && self.client.options.deadline().is_none();
        let stay = tokio::time::sleep(LAST_RESORT_TIME);
        tokio::pin!(stay);
        // The connect timeout applies only to the first connection; established watches wait indefinitely to
        // fail over.
        self.client.options.connect_timeout = None;
        loop {
            let stalled_until = self.stalled.map(|(_, until)| until);
            let stall =
                async move { tokio::time::sleep_until(stalled_until.unwrap_or_else(Instant::now)).await };
            tokio::select! {
                () = &mut stay, if is_temporary => return Ended::unavailable("all members had refused the stream"),
                () = stall, if stalled_until.is_some() => {
                    let pause = self.stalled.take().and_then(|(key, _)| self.session.pause(key));
                    if pause.is_some() && self.handles.len() == 1 {
                        // A new stream costs less than reading and dropping the megabytes that are in flight.
                        return Ended::unavailable("the reader of its only watch has stalled");
                    }
                    self.perform(pause.into_iter().collect(), requests);
                }
                message = stream.message(), if stalled_until.is_none() => match message {
                    Ok(Some(response)) => {
                        if let Some(error) = self.retryable_rejection(&response) {
                            return Ended::Broken(error);
                        }
                        refusals.clear();
                        let actions = self.session.received(response);
                        self.perform(actions, requests);
                    }
                    Ok(None) => return Ended::unavailable("the server closed the stream"),
                    Err(status) => return Ended::Broken(Error::from(status)),
                },
                command = self.commands.recv() => match command {
                    Some(command) => self.command(command, requests),
                    None => return Ended::NoHandles,
                },
            }
        }
    }

    /// Returns the error if a watch was rejected for a reason that a new stream can fix: an expired token,
    /// since a stream keeps the token that it was opened with, or an unavailable member behind etcd's gRPC
    /// proxy.
    fn retryable_rejection(&self, response: &WatchResponse) -> Option<Error> {
        if !(response.created && response.canceled) {
            return None;
        }
        let (code, message) = response.cancel_reason.split_once("desc = ")?;
        let error = Error::from_reason(message);
        if code.ends_with("code = Unavailable ") && !error.is_kind(ErrorKind::NoLeader) {
            return Some(Error::Rpc { code: Code::Unavailable, message: message.to_owned() });
        }
        self.client.is_token_error(&error).then_some(error)
    }

    fn command(&mut self, command: Command, requests: &mpsc::UnboundedSender<WatchRequest>) {
        let actions = self.apply(command);
        self.perform(actions, requests);
    }

    fn apply(&mut self, command: Command) -> Vec<Action> {
        if let Command::Cancel { key } | Command::Resume { key } = &command {
            self.stalled.take_if(|(stalled, _)| stalled == key);
        }
        match command {
            Command::Create { key, request, sender, outcome, pending } => {
                self.handles.insert(key, Handle { sender, outcome, pending });
                self.session.create(key, *request).into_iter().collect()
            }
            Command::Cancel { key } => {
                self.handles.remove(&key);
                self.session.cancel(key).into_iter().collect()
            }
            Command::Resume { key } => self.session.resume(key).into_iter().collect(),
            Command::Progress(keys) => self.session.progress(keys).into_iter().collect(),
        }
    }

    /// Never blocks: all watches of the stream depend on it.
    fn perform(&mut self, actions: Vec<Action>, requests: &mpsc::UnboundedSender<WatchRequest>) {
        for action in actions {
            match action {
                // A closed stream is detected by the receiving side.
                Action::Send(request) => drop(requests.send(request)),
                Action::Confirm(key, header) => {
                    if let Some(handle) = self.handles.get_mut(&key) {
                        handle.confirm(Ok(header));
                    }
                }
                Action::Deliver(key, update) => {
                    let Some(handle) = self.handles.get_mut(&key) else { continue };
                    if let Some(error) = &update.error {
                        handle.confirm(Err(error.clone()));
                    }
                    if !handle.sender.put(update) {
                        continue;
                    }
                    if handle.sender.has_backpressure && self.stalled.is_none() {
                        self.stalled = Some((key, Instant::now() + MAX_STALL));
                    } else if let Some(Action::Send(request)) = self.session.pause(key) {
                        let _ = requests.send(request);
                    }
                }
                Action::End(key) => drop(self.handles.remove(&key)),
            }
        }
    }

    fn fail(&mut self, error: &Error) {
        // Watches whose creation is still in the queue fail with the others.
        while let Ok(command) = self.commands.try_recv() {
            self.apply(command);
        }
        let actions = self.session.fail(error);
        let (requests, _) = mpsc::unbounded_channel();
        self.perform(actions, &requests);
    }
}

fn is_create(action: &Action) -> bool {
    use oxetcd_api::etcdserverpb::watch_request::RequestUnion::CreateRequest;
    matches!(action, Action::Send(WatchRequest { request_union: Some(CreateRequest(_)) }))
}
