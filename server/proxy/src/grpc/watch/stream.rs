//! One client's stream: its watchers by id, each in its own task.

use super::{
    NO_WATCH_ID,
    group::Groups,
    progress::{Progress, Repeats},
    responses::Responses,
    watcher::{DedicatedStream, Sink, Watcher},
};
use crate::grpc::upstream::{Upstream, requires_leader, token};
use bytes::Bytes;
use futures::{Stream, TryStreamExt};
use oxetcd_api::etcdserverpb::{
    WatchCreateRequest, WatchRequest, WatchResponse, watch_request::RequestUnion,
};
use oxetcd_client::Namespace;
use oxetcd_transport::server::streaming::drops_cancel_reasons;
use std::{collections::HashMap, sync::Arc};
use tokio::task::JoinHandle;
use tonic::{Status, metadata::MetadataMap};

/// The state of a client's watch stream.
pub(super) struct ClientStream {
    /// The namespace, with this client's credentials.
    keys: Arc<Namespace>,
    /// The upstream stream for watchers outside a group. It is not shared with other clients.
    dedicated: Arc<DedicatedStream>,
    progress: Arc<Progress>,
    /// Set while a progress request may be pending.
    repeats: Option<Repeats>,
    groups: Arc<Groups>,
    metadata: MetadataMap,
    responses: Responses,
    watchers: HashMap<i64, JoinHandle<()>>,
    next_id: i64,
}

impl ClientStream {
    pub(super) fn new(
        upstream: &Upstream,
        groups: Arc<Groups>,
        metadata: MetadataMap,
        responses: Responses,
    ) -> Self {
        let keys = Arc::new(upstream.keys_for(&metadata));
        let dedicated = Arc::new(DedicatedStream::new(&keys));
        let progress = Arc::default();
        let watchers = HashMap::new();
        ClientStream {
            keys,
            dedicated,
            progress,
            repeats: None,
            groups,
            metadata,
            responses,
            watchers,
            next_id: 0,
        }
    }

    /// Serves the client until it disconnects.
    pub(super) async fn run(
        mut self,
        mut requests: impl Stream<Item = Result<WatchRequest, Status>> + Unpin,
    ) {
        let responses = self.responses.clone();
        // A client that has closed its sending side still receives responses.
        let mut is_sending = true;
        loop {
            let repeat_at = self.repeats.as_ref().map(|repeats| repeats.next_at);
            let repeat_due = async move {
                tokio::time::sleep_until(repeat_at?).await;
                Some(())
            };
            let request = tokio::select! {
                request = requests.try_next(), if is_sending => request,
                Some(()) = repeat_due => {
                    self.repeat_progress_request();
                    continue;
                }
                () = responses.closed() => return,
            };
            match request {
                Ok(Some(WatchRequest { request_union: Some(request) })) => tokio::select! {
                    () = self.apply(request) => {}
                    () = responses.closed() => return,
                },
                Ok(Some(_)) => {}
                Ok(None) => is_sending = false,
                Err(status) => return responses.fail(status),
            }
        }
    }

    /// Asks the members again if the client's progress request is still pending.
    fn repeat_progress_request(&mut self) {
        let repeats = self.repeats.take().filter(|_| self.progress.is_pending());
        self.repeats = repeats.map(|repeats| repeats.backed_off());
        if self.repeats.is_some() && !self.watchers.is_empty() {
            self.dedicated.request_progress(self.progress.ask_groups());
        }
    }

    async fn apply(&mut self, request: RequestUnion) {
        match request {
            RequestUnion::CreateRequest(create) => self.create(create).await,
            RequestUnion::CancelRequest(cancel) => {
                if let Some(task) = self.watchers.remove(&cancel.watch_id) {
                    task.abort();
                    // No event of the watcher may follow the cancel response.
                    let _ = task.await;
                    self.send(WatchResponse {
                        watch_id: cancel.watch_id,
                        canceled: true,
                        ..Default::default()
                    })
                    .await;
                }
            }
            RequestUnion::ProgressRequest(_) => {
                self.progress.request();
                self.repeats = Some(Repeats::first());
                self.dedicated.request_progress(self.progress.ask_groups());
            }
        }
    }

    async fn create(&mut self, mut create: WatchCreateRequest) {
        super::sweep(&mut self.watchers, |task| !task.is_finished());
        let taken = create.watch_id != 0
            && self.watchers.get(&create.watch_id).is_some_and(|task| !task.is_finished());
        let refusals = [
            (create.start_revision < 0, "etcdserver: mvcc: required revision has been compacted"),
            (!is_range(&create), "mvcc: watcher range is empty"),
            (taken, "mvcc: duplicate watch ID provided on the WatchStream"),
            (create.watch_id < 0, "grpcproxy: the watch ID is negative"),
        ];
        if let Some((_, reason)) = refusals.into_iter().find(|(applies, _)| *applies) {
            let watch_id = NO_WATCH_ID;
            let created = true;
            let canceled = true;
            let cancel_reason = reason.to_owned();
            return self
                .send(WatchResponse { watch_id, created, canceled, cancel_reason, ..Default::default() })
                .await;
        }
        let id = match create.watch_id {
            0 => self.free_id(),
            id => id,
        };
        create.watch_id = 0;
        // Slices of the request would keep the whole message alive.
        create.key = Bytes::copy_from_slice(&create.key);
        create.range_end = Bytes::copy_from_slice(&create.range_end);
        // There are two filters, however often a request repeats them.
        create.filters = (0..2).filter(|filter| create.filters.contains(filter)).collect();
        let watcher = Watcher {
            keys: self.keys.clone(),
            dedicated: self.dedicated.clone(),
            groups: self.groups.clone(),
            token: token(&self.metadata).map(|token| token.as_bytes().to_vec()),
            requires_leader: requires_leader(&self.metadata),
            drops_reasons: self
                .metadata
                .get("user-agent")
                .is_some_and(|agent| drops_cancel_reasons(agent.as_encoded_bytes())),
            sink: Sink::new(id, self.responses.clone(), self.progress.clone()),
            create,
        };
        // One at a time: clients match confirmations to requests by their order.
        if let Some(source) = Box::pin(watcher.start()).await {
            self.watchers.insert(id, tokio::spawn(async move { watcher.run(source).await }));
        }
    }

    fn free_id(&mut self) -> i64 {
        loop {
            let id = self.next_id;
            self.next_id += 1;
            if !self.watchers.contains_key(&id) {
                return id;
            }
        }
    }

    async fn send(&self, response: WatchResponse) {
        // Sending fails if the client has disconnected, which the loop notices.
        self.responses.send(response).await;
    }
}

impl Drop for ClientStream {
    fn drop(&mut self) {
        for task in self.watchers.values() {
            task.abort();
        }
    }
}

/// Whether the key range is non-empty.
fn is_range(create: &WatchCreateRequest) -> bool {
    let end = &create.range_end[..];
    end.is_empty() || end == [0] || create.key[..] < *end
}
