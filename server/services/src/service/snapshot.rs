//! `Maintenance.Snapshot`, whose chunks are sent without tonic's copy.

use super::only_request;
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
use std::task::{Context, Poll};
use tonic::{Status, body::Body};

/// The number of the field `blob`.
const BLOB: u32 = 3;

/// The memory of the thread that writes a snapshot, and of its queue of chunks.
const WORKING_BYTES: usize = 2 << 20;

/// Serves one call.
pub(crate) async fn serve(node: Node, request: Request<Body>) -> Result<Response<Body>, Status> {
    let (context, account, SnapshotRequest {}) = only_request(&node, request).await?;
    let mut charge = None;
    if let Some(account) = account {
        charge = Some(account.reserve(WORKING_BYTES, 0).await?);
    }
    let chunks = node.maintenance().snapshot(&context).await.map_err(status::of)?;
    let response = streaming::respond(chunks.map_ok(|chunk| Chunk(Some(chunk))).map_err(status::of).boxed());
    Ok(match charge {
        Some(charge) => charge.sending(response, 0, WORKING_BYTES),
        None => response,
    })
}

/// `None` once it is written.
struct Chunk(Option<SnapshotResponse>);

impl Outgoing for Chunk {
    fn encoded_len(&self) -> usize {
        self.0.as_ref().map_or(0, Message::encoded_len)
    }

    /// Writes the chunk in two steps, so that `version` follows `blob`. The order of the fields matters,
    /// because it shows in the gateway's JSON.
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

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }
}
