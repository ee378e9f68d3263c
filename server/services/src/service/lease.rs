//! The stream of the Lease service. Its other methods are [unary](super::methods).

use crate::status;
use bytes::{Bytes, BytesMut};
use futures::{StreamExt, stream};
use http::{Request, Response};
use oxetcd_api::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse};
use oxetcd_node::{Context, Node};
use oxetcd_transport::server::streaming::{self, Outgoing};
use prost::Message;
use tonic::{Status, body::Body};

/// Serves one call of `LeaseKeepAlive`.
pub(crate) async fn keep_alive(node: Node, request: Request<Body>) -> Response<Body> {
    let (mut head, body) = request.into_parts();
    let requests = match streaming::requests(&head.headers, body, node.limits().max_message_bytes()) {
        Ok(requests) => requests,
        Err(status) => return status.into_http(),
    };
    let call = Box::new((node, head.extensions.remove().unwrap_or_default(), requests));
    let responses = stream::unfold(call, |mut call| async {
        let (node, context, requests) = &mut *call;
        let response = renew(node, context, requests.next().await?).await;
        Some((response, call))
    });
    streaming::respond(responses.boxed())
}

async fn renew(
    node: &Node,
    context: &Context,
    request: Result<LeaseKeepAliveRequest, Status>,
) -> Result<Renewed, Status> {
    let request = request.inspect_err(|status| {
        if !status::is_disconnect(status) {
            node.metrics().network.stream_failed("receive", "lease-keepalive");
        }
    })?;
    Ok(Renewed(Some(node.leases().keep_alive(context, request.id).await.map_err(status::of)?)))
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
}
