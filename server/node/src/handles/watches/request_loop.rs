//! The half of a watch stream that serves the client's requests.

use super::{OnCreate, Session, redirector::Redirector};
use crate::{ErrorKind, authz::Context, observe::spans};
use futures::{StreamExt, future::OptionFuture, stream::BoxStream};
use oxetcd_api::etcdserverpb::{WatchRequest, watch_request::RequestUnion};
use oxetcd_metrics::ChildSpan;
use oxetcd_watch::internal::progress_period;
use std::{collections::HashMap, sync::Arc, time::Duration};
use tokio::{sync::Notify, time::Instant};
use tokio_util::sync::CancellationToken;

/// A stream reacts to changes of its user at most this often, so that a burst of them does not wake
/// all of that user's streams each time. No event is sent before the check in any case.
const RECHECK_INTERVAL: Duration = Duration::from_millis(250);

type Requests = BoxStream<'static, Result<WatchRequest, ()>>;

pub(super) struct RequestLoop {
    progress_interval: Duration,
    context: Context,
    session: Arc<Session>,
    /// Cancelled when the sending half is dropped.
    done: CancellationToken,
    /// In a traced call, the spans of the watchers that the client has not cancelled.
    spans: HashMap<i64, ChildSpan>,
    on_create: Option<OnCreate>,
}

impl RequestLoop {
    pub(super) fn new(
        progress_interval: Duration,
        context: Context,
        session: Arc<Session>,
        done: CancellationToken,
        on_create: Option<OnCreate>,
    ) -> Self {
        RequestLoop { progress_interval, context, session, done, spans: HashMap::new(), on_create }
    }

    /// Serves `requests` until the stream ends or is redirected. Both run in one task, so no watcher is
    /// created between the redirector's last check and the end.
    pub(super) async fn run(mut self, requests: Requests, redirector: Option<Redirector>) {
        let redirected = OptionFuture::from(redirector.as_ref().map(Redirector::run));
        tokio::select! {
            () = self.receive(requests, redirector.as_ref()) => {}
            Some(()) = redirected => {}
        }
    }

    async fn receive(&mut self, mut requests: Requests, redirector: Option<&Redirector>) {
        let session = self.session.clone();
        let Session { queue, stream, permissions, taken, closing, .. } = &*session;
        // The jitter keeps streams from sending their progress notifications at the same time.
        let period = progress_period(self.progress_interval, rand::random());
        let mut ticks = tokio::time::interval_at(Instant::now() + period, period);
        let mut is_receiving = true;
        let mut recheck_at = None;
        loop {
            // Backpressure: a client that does not read its responses cannot request more.
            while queue.is_full() {
                tokio::select! {
                    () = taken.notified() => {}
                    () = self.done.cancelled() => return,
                    () = closing.cancelled() => return queue.close(),
                }
            }
            tokio::select! {
                request = requests.next(), if is_receiving => match request {
                    Some(Ok(request)) => self.serve(request, redirector).await,
                    // The client has half-closed the stream, and still reads.
                    None => is_receiving = false,
                    Some(Err(())) => return queue.close(),
                },
                _ = ticks.tick() => stream.tick(),
                () = auth_change(&permissions.changed, &mut recheck_at) => {
                    #[cfg(feature = "failpoints")]
                    crate::overload::background::failpoint("beforeWatchPermissionCheck").await;
                    permissions.recheck(stream);
                    if permissions.has_login_ended() {
                        return queue.close();
                    }
                }
                () = self.done.cancelled() => return,
                () = closing.cancelled() => return queue.close(),
            }
        }
    }

    async fn serve(&mut self, request: WatchRequest, redirector: Option<&Redirector>) {
        let Session { stream, permissions, .. } = &*self.session;
        match request.request_union {
            Some(RequestUnion::CreateRequest(create)) => {
                if let Some(redirector) = redirector {
                    redirector.admit(&create).await;
                }
                let span = spans::watch(self.context.span.as_ref(), &create);
                let admitted = stream.admit_watcher().await;
                let created = permissions.create(stream, &self.context, &create, admitted).await;
                stream.recount();
                if created.is_err_and(|kind| kind != ErrorKind::InvalidArgument) {
                    stream.usage.refused();
                }
                self.spans.extend(created.ok().zip(span));
                if let Some(on_create) = &self.on_create {
                    on_create(&create, created.map(drop));
                }
            }
            Some(RequestUnion::CancelRequest(cancel)) => {
                self.spans.remove(&cancel.watch_id);
                permissions.cancel(stream, cancel.watch_id);
                stream.recount();
            }
            Some(RequestUnion::ProgressRequest(_)) => stream.request_progress(),
            // A request type of a later version; etcd ignores those too.
            None => {}
        }
    }
}

/// Waits until `not_before`, and then for a change. Cancel-safe.
async fn auth_change(changed: &Notify, not_before: &mut Option<Instant>) {
    if let Some(at) = *not_before {
        tokio::time::sleep_until(at).await;
        *not_before = None;
    }
    changed.notified().await;
    *not_before = Some(Instant::now() + RECHECK_INTERVAL);
}
