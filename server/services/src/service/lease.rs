//! The stream of the Lease service. Its other methods are [unary](super::methods).

use super::renewals::{EXTRA_RENEWALS, Renewals};
use crate::status;
use bytes::{Bytes, BytesMut};
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use http::{Request, Response};
use oxetcd_api::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse};
use oxetcd_node::{Context, Node};
use oxetcd_transport::server::streaming::{self, Outgoing};
use prost::Message;
use std::sync::Arc;
use std::task::Poll;
use tonic::body::Body;

/// Serves one call of `LeaseKeepAlive`.
pub(crate) async fn keep_alive(node: Node, request: Request<Body>) -> Response<Body> {
    let (mut head, body) = request.into_parts();
    let requests = match streaming::requests(&head.headers, body, node.limits().max_message_bytes()) {
        Ok(requests) => requests,
        Err(status) => return status.into_http(),
    };
    let call = Arc::new((node.clone(), head.extensions.remove::<Context>().unwrap_or_default()));
    let ids = requests.map_ok(|LeaseKeepAliveRequest { id }| id).inspect_err(move |status| {
        if !status::is_disconnect(status) {
            node.metrics().network.stream_failed("receive", "lease-keepalive");
        }
    });
    let renew = move |id| {
        let call = call.clone();
        async move {
            let (node, context) = &*call;
            Ok(Renewed(Some(node.leases().keep_alive(context, id).await.map_err(status::of)?)))
        }
        .boxed()
    };
    let renewals = Renewals::new(ids.boxed(), Box::new(renew), &EXTRA_RENEWALS);
    let responses =
        stream::unfold(renewals, |mut renewals| async { Some((renewals.next().await?, renewals)) });
    streaming::respond(responses.boxed())
}

/// A response, until it is written.
struct Renewed(Option<LeaseKeepAliveResponse>);

impl Outgoing for Renewed {
    fn encoded_len(&self) -> usize {
        self.0.as_ref().map_or(0, Message::encoded_len)
    }

    fn write_next(&mut self, out: &mut BytesMut) -> Option<Bytes> {
        // A growable buffer takes any message.
        let _ = self.0.take()?.encode(out);
        None
    }

    fn is_done(&self) -> bool {
        self.0.is_none()
    }

    fn poll_ready(&mut self, _: &mut std::task::Context<'_>) -> Poll<Result<(), tonic::Status>> {
        Poll::Ready(Ok(()))
    }
}
