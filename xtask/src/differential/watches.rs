//! All watches of one server on one stream, and the responses that each has received.
//!
//! Events arrive asynchronously. To compare two servers, each gets a progress request after a last write: it
//! responds once all watches of the stream have received everything up to its revision.

use anyhow::{Context, Result, bail};
use oxetcd_api::{etcdserverpb::*, mvccpb};
use oxetcd_grpc::etcdserverpb::watch_client::WatchClient;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};
use tokio::{
    sync::mpsc::{Sender, channel},
    time::timeout,
};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Streaming, transport::Channel};
use watch_request::RequestUnion;

/// The retry interval of progress requests, which a server ignores while a watch catches up.
const ASK_EVERY: Duration = Duration::from_millis(100);
const LIMIT: Duration = Duration::from_secs(60);
/// A stream without watches gets no progress response, so a permanent watch covers this key, which no other
/// request writes.
const ALWAYS: &str = "always";

/// An event or notification that a watch received, independent of batching.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Notice {
    Created,
    Ended { compacted: i64, reason: String },
    Event(Box<mvccpb::Event>),
}

pub(super) struct Watches {
    requests: Sender<WatchRequest>,
    responses: Streaming<WatchResponse>,
    notices: BTreeMap<i64, Vec<Notice>>,
    /// Watches ended by a compaction. The timing of their cancel confirmation varies.
    ended: BTreeSet<i64>,
}

impl Watches {
    /// Opens the stream, with this auth token if there is one.
    pub(super) async fn open(channel_to: &Channel, token: Option<&str>) -> Result<Watches> {
        let (requests, queue) = channel(1_000);
        // Queued before the stream opens: the official server sends no headers until it has a request.
        let always = WatchCreateRequest { key: ALWAYS.into(), ..Default::default() };
        requests.send(request(RequestUnion::CreateRequest(always))).await?;
        let mut client = WatchClient::new(channel_to.clone()).max_decoding_message_size(usize::MAX);
        let mut stream = Request::new(ReceiverStream::new(queue));
        if let Some(token) = token {
            stream.metadata_mut().insert("token", token.parse()?);
        }
        let opened = timeout(LIMIT, client.watch(stream)).await.context("the watch stream does not open")?;
        let responses = opened?.into_inner();
        let mut watches = Watches { requests, responses, notices: BTreeMap::new(), ended: BTreeSet::new() };
        watches.created().await?;
        Ok(watches)
    }

    /// Waits for the confirmation: only then is it certain that the watch sees the next write.
    pub(super) async fn create(&mut self, create: WatchCreateRequest) -> Result<()> {
        self.requests.send(request(RequestUnion::CreateRequest(create))).await?;
        self.created().await
    }

    async fn created(&mut self) -> Result<()> {
        loop {
            let response =
                timeout(LIMIT, self.responses.message()).await.context("no watch was created")??;
            let response = response.context("the watch stream has ended")?;
            let created = response.created;
            self.take(response).await?;
            if created {
                return Ok(());
            }
        }
    }

    /// Returns once the server has cancelled the watch. An unknown id gets no response, so a request that
    /// always fails follows as a barrier.
    pub(super) async fn cancel(&mut self, watch_id: i64) -> Result<()> {
        self.send_cancel(watch_id).await?;
        self.create(WatchCreateRequest { key: "b".into(), range_end: "a".into(), ..Default::default() }).await
    }

    async fn send_cancel(&self, watch_id: i64) -> Result<()> {
        let cancel = WatchCancelRequest { watch_id };
        Ok(self.requests.send(request(RequestUnion::CancelRequest(cancel))).await?)
    }

    /// The responses of all watches up to this revision, by watch id; rejected watches share the id -1.
    pub(super) async fn up_to(&mut self, revision: i64) -> Result<BTreeMap<i64, Vec<Notice>>> {
        let end = Instant::now() + LIMIT;
        let mut asked = None;
        loop {
            if asked.is_none_or(|asked: Instant| asked.elapsed() > ASK_EVERY) {
                let progress = RequestUnion::ProgressRequest(WatchProgressRequest {});
                self.requests.send(request(progress)).await?;
                asked = Some(Instant::now());
            }
            match timeout(ASK_EVERY, self.responses.message()).await {
                Ok(response) => {
                    let response = response?.context("the watch stream has ended")?;
                    let reached = response.header.as_ref().map_or(0, |header| header.revision);
                    let progress = response.watch_id == -1 && !response.created && !response.canceled;
                    if progress && reached >= revision {
                        return Ok(std::mem::take(&mut self.notices));
                    }
                    self.take(response).await?;
                }
                Err(_) if Instant::now() > end => bail!("no response to the progress request"),
                Err(_) => {}
            }
        }
    }

    async fn take(&mut self, response: WatchResponse) -> Result<()> {
        // A watch ended by a compaction counts as lagging until it is also cancelled.
        if response.compact_revision != 0 {
            self.send_cancel(response.watch_id).await?;
        }
        self.note(response);
        Ok(())
    }

    fn note(&mut self, response: WatchResponse) {
        if response.created {
            self.ended.remove(&response.watch_id);
        } else if self.ended.contains(&response.watch_id) {
            return;
        }
        if response.compact_revision != 0 {
            self.ended.insert(response.watch_id);
        }
        let notices = self.notices.entry(response.watch_id).or_default();
        if response.created {
            notices.push(Notice::Created);
        }
        notices.extend(response.events.into_iter().map(|event| Notice::Event(Box::new(event))));
        if response.canceled {
            notices
                .push(Notice::Ended { compacted: response.compact_revision, reason: response.cancel_reason });
        }
    }
}

fn request(union: RequestUnion) -> WatchRequest {
    WatchRequest { request_union: Some(union) }
}
