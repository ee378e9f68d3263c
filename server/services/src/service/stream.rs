//! Helpers for server-streaming methods.

use bytes::{Bytes, BytesMut};
use futures::StreamExt;
use http::Request;
use oxetcd_node::{Context, Node};
use oxetcd_transport::server::{
    Account, Charge,
    streaming::{self, Outgoing},
};
use prost::Message;
use std::task::Poll;
use tonic::{Status, body::Body};

/// The context that the dispatcher attached to `request`, its connection's account, and its message.
pub(super) async fn only_request<M: Message + Default>(
    node: &Node,
    request: Request<Body>,
) -> Result<(Context, Option<Account>, M), Status> {
    let (mut head, body) = request.into_parts();
    let mut requests = streaming::requests(&head.headers, body, node.limits().max_message_bytes())?;
    let message = requests.next().await.ok_or_else(|| Status::internal("Missing request message."))??;
    // Releases the charge for a gateway request's JSON: no call may wait for memory while it holds some.
    if let Some(charge) = &head.extensions.remove::<Charge>() {
        charge.release();
    }
    Ok((
        head.extensions.remove().unwrap_or_default(),
        head.extensions.remove().map(Account::detached),
        message,
    ))
}

/// A response that is encoded at once.
pub(super) struct Whole {
    /// `None` once it is written.
    encoded: Option<Bytes>,
    charge: Option<Charge>,
}

impl Whole {
    pub(super) fn of(message: &impl Message) -> Self {
        Whole { encoded: Some(message.encode_to_vec().into()), charge: None }
    }

    pub(super) fn charged_to(self, charge: Option<Charge>) -> Self {
        Whole { charge, ..self }
    }
}

impl Outgoing for Whole {
    fn encoded_len(&self) -> usize {
        self.encoded.as_ref().map_or(0, Bytes::len)
    }

    fn write_next(&mut self, _: &mut BytesMut) -> Option<Bytes> {
        self.encoded.take()
    }

    fn is_done(&self) -> bool {
        self.encoded.is_none()
    }

    fn charge(&self) -> Option<&Charge> {
        self.charge.as_ref()
    }

    fn poll_ready(&mut self, _: &mut std::task::Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }
}
