//! The proxy before a server that answers a progress request ahead of its events, as etcd 3.5.1 does.

use super::PATIENCE;
use crate::api::proxies::proxy_at;
use futures::{StreamExt, stream::BoxStream};
use oxetcd_api::{
    etcdserverpb::{
        ResponseHeader, WatchCreateRequest, WatchRequest, WatchResponse, watch_request::RequestUnion,
    },
    mvccpb::{Event, KeyValue},
};
use oxetcd_client::{Client, Config, Watch};
use oxetcd_grpc::etcdserverpb::watch_server::{self, WatchServer};
use std::{collections::BTreeMap, error::Error};
use tokio::time::timeout;
use tonic::{Request, Response, Status, Streaming, transport::server::TcpIncoming};

/// The revision at which watches are confirmed.
const CREATED: i64 = 10;
/// The revision of the response to a progress request.
const LAST: i64 = 20;

/// Has an event at each revision from `first` to [`LAST`], and sends them only after a progress request.
#[derive(Clone, Copy)]
struct EarlyServer {
    first: i64,
}

impl EarlyServer {
    /// Responds to a request. `behind` has the start revisions of the watchers that have not got their
    /// events.
    fn respond(self, request: RequestUnion, id: i64, behind: &mut BTreeMap<i64, i64>) -> Vec<WatchResponse> {
        let empty = |watch_id, revision| WatchResponse {
            header: Some(ResponseHeader { revision, ..Default::default() }),
            watch_id,
            ..Default::default()
        };
        match request {
            RequestUnion::CreateRequest(create) => {
                behind.insert(id, create.start_revision.max(self.first));
                let notification =
                    (create.progress_notify && self.first > CREATED).then(|| empty(id, CREATED));
                [WatchResponse { created: true, ..empty(id, CREATED) }]
                    .into_iter()
                    .chain(notification)
                    .collect()
            }
            RequestUnion::CancelRequest(cancel) => {
                behind.remove(&cancel.watch_id);
                Vec::new()
            }
            RequestUnion::ProgressRequest(_) => {
                let event = |mod_revision| Event {
                    kv: Some(KeyValue { key: "key".into(), mod_revision, ..Default::default() }),
                    ..Default::default()
                };
                let events = std::mem::take(behind).into_iter().flat_map(|(id, start)| {
                    (start..=LAST).map(move |at| WatchResponse { events: vec![event(at)], ..empty(id, LAST) })
                });
                [empty(-1, LAST)].into_iter().chain(events).collect()
            }
        }
    }
}

#[tonic::async_trait]
impl watch_server::Watch for EarlyServer {
    type WatchStream = BoxStream<'static, Result<WatchResponse, Status>>;

    async fn watch(
        &self,
        call: Request<Streaming<WatchRequest>>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let server = *self;
        let mut behind = BTreeMap::new();
        let responses = call.into_inner().zip(futures::stream::iter(0..)).flat_map(move |(request, id)| {
            let request = request.ok().and_then(|request| request.request_union);
            futures::stream::iter(
                request.map_or(Vec::new(), |request| server.respond(request, id, &mut behind)),
            )
        });
        Ok(Response::new(responses.map(Ok).boxed()))
    }
}

async fn next(watch: &mut Watch) -> Result<WatchResponse, Box<dyn Error>> {
    let update = timeout(PATIENCE, watch.next()).await?.ok_or("an update")?;
    update.error.map_or(Ok(update.response), |error| Err(error.into()))
}

/// Watches through a proxy, and expects every event from `first` on. With `progress_notify`, one notification
/// precedes them.
async fn check(first: i64, start_revision: i64, progress_notify: bool) -> Result<(), Box<dyn Error>> {
    let incoming = TcpIncoming::bind("127.0.0.1:0".parse()?)?;
    let address = incoming.local_addr()?.to_string();
    let server = tonic::transport::Server::builder().add_service(WatchServer::new(EarlyServer { first }));
    tokio::spawn(server.serve_with_incoming(incoming));
    let proxy = proxy_at(&address, &[]);
    let client = Client::connect(Config::new([&proxy.address])).await?;
    let request = WatchCreateRequest { start_revision, progress_notify, ..WatchCreateRequest::key("key") };
    let mut watch = client.watch(request);
    if progress_notify {
        assert_eq!(next(&mut watch).await?.events, []);
    }
    client.request_progress();
    let mut revisions = Vec::new();
    while revisions.last() != Some(&LAST) {
        let response = next(&mut watch).await?;
        assert!(response.watch_id == -1 || !response.events.is_empty(), "a second notification");
        revisions.extend(response.events.iter().map(Event::revision));
    }
    assert_eq!(revisions, Vec::from_iter(first..=LAST));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn shared_watch_loses_no_event() -> Result<(), Box<dyn Error>> {
    check(CREATED + 1, CREATED + 1, false).await
}

#[tokio::test(flavor = "multi_thread")]
async fn watcher_that_catches_up_loses_no_event() -> Result<(), Box<dyn Error>> {
    check(5, 5, false).await
}

#[tokio::test(flavor = "multi_thread")]
async fn watcher_that_has_caught_up_is_notified_once() -> Result<(), Box<dyn Error>> {
    check(CREATED + 1, 5, true).await
}
