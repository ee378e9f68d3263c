//! Watches that resume after connection failures.
//!
//! The watches of a client share one stream to one member. When the stream breaks, a task opens another, to
//! any member, and recreates every watch from the revision after the last one that was received. What the
//! task sends and delivers is decided by a state machine without I/O, [`session::Session`].

mod call;
mod driver;
mod session;

use crate::{
    Client, Error, WatchUpdate,
    prefix::Prefix,
    shared::{
        PendingWatches, queue,
        watch::{Command, Confirmation},
    },
};
use futures::Stream;
use oxetcd_api::etcdserverpb::{ResponseHeader, WatchCreateRequest};
use std::{
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    task::{Context, Poll, ready},
};
use tokio::sync::{mpsc, watch};

/// The next local watch key.
static NEXT_KEY: AtomicU64 = AtomicU64::new(0);

/// One stream of watches.
#[derive(Debug)]
pub struct Watcher {
    commands: mpsc::UnboundedSender<Command>,
    /// Prepended to every watched key.
    prefix: Prefix,
    pending_watches: Arc<PendingWatches>,
    has_backpressure: bool,
}

/// One watch. Dropping it cancels it.
///
/// It is also a [`Stream`] of updates. An unread watch blocks no other: once a few megabytes are queued, it
/// is paused on the server, and resumes without a gap when they have been read.
#[derive(Debug)]
pub struct Watch {
    key: u64,
    updates: queue::Receiver,
    confirmation: watch::Receiver<Confirmation>,
    /// Stripped from every received key.
    prefix: Prefix,
    commands: mpsc::UnboundedSender<Command>,
}

impl Client {
    /// Creates a dedicated watch stream: a [request for progress](Watcher::request_progress) is about its
    /// watches only. Nothing is sent before the first watch.
    pub fn watcher(&self) -> Watcher {
        self.watcher_on(driver::start(self.clone()))
    }

    fn watcher_on(&self, commands: mpsc::UnboundedSender<Command>) -> Watcher {
        let pending_watches = self.inner.pending_watches.clone();
        Watcher { commands, prefix: Prefix::default(), pending_watches, has_backpressure: false }
    }

    /// Watches keys, on a stream that the client's watches share. (Those of a client with a time limit have
    /// streams of their own, which end with it.)
    ///
    /// A watch without a start revision sees every change made through this client or its clones after this
    /// call: such calls wait up to five seconds for the watch to be confirmed. For a full guarantee, and for
    /// changes by other clients, await [`Watch::created`].
    ///
    /// ```no_run
    /// # async fn example(client: oxetcd_client::Client) -> Result<(), oxetcd_client::Error> {
    /// use oxetcd_client::api::etcdserverpb::WatchCreateRequest;
    ///
    /// let mut watch = client.watch(WatchCreateRequest { key: "greeting".into(), ..Default::default() });
    /// println!("every change after revision {} is seen", watch.created().await?.revision);
    /// while let Some(update) = watch.next().await {
    ///     println!("{:?}", update.response.events);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn watch(&self, request: WatchCreateRequest) -> Watch {
        self.shared_watcher().watch(request)
    }

    /// Requests a progress notification for the watches on this client's shared stream. The server sends one
    /// to all of them if none is behind, and nothing otherwise; request again in that case.
    pub fn request_progress(&self) {
        self.request_progress_for(None);
    }

    /// As [`Client::request_progress`]. With `keys`, only the watches that have [these](Watch::key) get the
    /// notification.
    #[doc(hidden)]
    pub fn request_progress_for(&self, keys: Option<Vec<u64>>) {
        // Without a stream there is no watch to ask about.
        if let Some(commands) = self.stream_kind().and_then(|kind| self.inner.watch_streams.get(&kind)) {
            let _ = commands.send(Command::Progress(keys));
        }
    }

    /// The stream that watches of this client share.
    pub(crate) fn shared_watcher(&self) -> Watcher {
        let Some(kind) = self.stream_kind() else { return self.watcher() };
        self.watcher_on(self.inner.watch_streams.find(kind, || driver::start(self.clone())))
    }
}

impl Watcher {
    /// Applies a namespace's prefix to this stream's watches.
    pub(crate) fn with_prefix(self, prefix: Prefix) -> Self {
        Watcher { prefix, ..self }
    }

    /// For watches that have one consumer: each queues only 256 KiB, and a full queue holds back the whole
    /// stream for up to a second before its watch is paused.
    #[must_use]
    pub fn with_backpressure(self) -> Self {
        Watcher { has_backpressure: true, ..self }
    }

    /// Starts a watch, as [`Client::watch`] does. `watch_id` of the request is chosen by the server.
    pub fn watch(&self, request: WatchCreateRequest) -> Watch {
        let key = NEXT_KEY.fetch_add(1, Ordering::Relaxed);
        let (sender, updates) = queue::queue(self.has_backpressure);
        let (outcome, confirmation) = watch::channel(None);
        let pending = (request.start_revision == 0).then(|| self.pending_watches.add());
        let request = Box::new(self.prefix.watch_request(request));
        // If the task has exited, the command and its sender are dropped, which ends the watch.
        let _ = self.commands.send(Command::Create { key, request, sender, outcome, pending });
        Watch { key, updates, confirmation, prefix: self.prefix.clone(), commands: self.commands.clone() }
    }

    /// Requests a progress notification. The server sends one to all watches if none is behind.
    pub fn request_progress(&self) {
        let _ = self.commands.send(Command::Progress(None));
    }
}

impl Watch {
    /// Waits until a member has confirmed the watch, and returns the response header. A watch without a start
    /// revision sees every change after that header's revision. With a start revision, the header need not have
    /// the current revision. Cancel-safe; later calls return immediately.
    ///
    /// # Errors
    /// When the watch was rejected; [`next`](Watch::next) reports the same error.
    pub async fn created(&self) -> Result<ResponseHeader, Error> {
        let mut confirmation = self.confirmation.clone();
        let confirmed = confirmation.wait_for(Option::is_some).await;
        confirmed.ok().and_then(|confirmation| confirmation.clone()).unwrap_or(Err(Error::Canceled))
    }

    /// Identifies the watch within this process.
    #[doc(hidden)]
    pub fn key(&self) -> u64 {
        self.key
    }

    /// The next update; `None` when the watch has ended. Cancel-safe.
    pub async fn next(&mut self) -> Option<WatchUpdate> {
        std::future::poll_fn(|context| self.poll(context)).await
    }

    /// The next update, if one is queued.
    pub fn try_next(&mut self) -> Option<WatchUpdate> {
        let taken = self.updates.try_next()?;
        Some(self.took(taken))
    }

    fn poll(&mut self, context: &mut Context<'_>) -> Poll<Option<WatchUpdate>> {
        let taken = ready!(self.updates.poll_next(context));
        Poll::Ready(taken.map(|taken| self.took(taken)))
    }

    fn took(&self, (mut update, resumes): (WatchUpdate, bool)) -> WatchUpdate {
        if resumes {
            let _ = self.commands.send(Command::Resume { key: self.key });
        }
        self.prefix.watch_response(&mut update.response);
        update
    }
}

impl Stream for Watch {
    type Item = WatchUpdate;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<WatchUpdate>> {
        self.poll(context)
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        let _ = self.commands.send(Command::Cancel { key: self.key });
    }
}
