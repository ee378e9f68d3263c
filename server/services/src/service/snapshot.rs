//! `Maintenance.Snapshot`, whose chunks are sent without tonic's copy.

use crate::status;
use bytes::{Bytes, BytesMut};
use futures::{StreamExt, TryStreamExt};
use http::{Request, Response};
use oxetcd_api::etcdserverpb::{SnapshotRequest, SnapshotResponse};
use oxetcd_node::Node;
use oxetcd_transport::server::streaming::{self, Outgoing};
use prost::{
    Message,
    encoding::{WireType, encode_key, encode_varint},
};
use tonic::{Status, body::Body};

/// The number of the field `blob`.
const BLOB: u32 = 3;

/// Serves one call.
pub(crate) async fn serve(node: Node, request: Request<Body>) -> Response<Body> {
    open(node, request).await.unwrap_or_else(Status::into_http)
}

async fn open(node: Node, request: Request<Body>) -> Result<Response<Body>, Status> {
    let (mut head, body) = request.into_parts();
    let mut requests =
        streaming::requests::<SnapshotRequest>(&head.headers, body, node.limits().max_message_bytes())?;
    requests.next().await.ok_or_else(|| Status::internal("Missing request message."))??;
    let context = head.extensions.remove().unwrap_or_default();
    let chunks = node.maintenance().snapshot(&context).await.map_err(status::of)?;
    Ok(streaming::respond(chunks.map_ok(|chunk| Chunk(Some(chunk))).map_err(status::of).boxed()))
}

/// `None` once it is written.
struct Chunk(Option<SnapshotResponse>);

impl Outgoing for Chunk {
    fn encoded_len(&self) -> usize {
        self.0.as_ref().map_or(0, Message::encoded_len)
    }

    /// Fields keep their order, which the gateway's JSON shows: the version follows the blob, in a second step.
    fn write_next(&mut self, out: &mut BytesMut) -> Option<Bytes> {
        let mut message = self.0.take()?;
        let blob = std::mem::take(&mut message.blob);
        if !blob.is_empty() {
            self.0 = Some(SnapshotResponse {
                version: std::mem::take(&mut message.version),
                ..Default::default()
            });
        }
        message.encode_raw(out);
        if !blob.is_empty() {
            encode_key(BLOB, WireType::LengthDelimited, out);
            encode_varint(blob.len() as u64, out);
        }
        Some(blob)
    }

    fn is_done(&self) -> bool {
        self.0.is_none()
    }
}
