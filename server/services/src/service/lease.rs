//! The stream of the Lease service. Its other methods are [unary](super::methods).

use crate::status;
use bytes::{Bytes, BytesMut};
use futures::{
    Stream, StreamExt,
    stream::{self, FuturesOrdered},
};
use http::{Request, Response};
use oxetcd_api::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse};
use oxetcd_node::{Context, Node};
use oxetcd_transport::server::streaming::{self, Outgoing};
use prost::Message;
use std::{sync::Arc, task::Poll};
use tokio::sync::Semaphore;
use tonic::{Status, body::Body};

/// The most renewals of one stream that are under way at once. A client sends those of all its leases on one stream,
/// and at a follower each takes a round trip to the leader.
const RENEWALS_PER_STREAM: usize = 32;
/// Permits for the renewals beyond each stream's first. A forwarded renewal occupies a connection, so this bounds the
/// file descriptors that concurrency adds to the process. A stream that gets no permit renews one lease at a time.
static EXTRA_RENEWALS: Semaphore = Semaphore::const_new(128);

/// Serves one call of `LeaseKeepAlive`.
pub(crate) async fn keep_alive(node: Node, request: Request<Body>) -> Response<Body> {
    let (mut head, body) = request.into_parts();
    let mut requests = match streaming::requests(&head.headers, body, node.limits().max_message_bytes()) {
        Ok(requests) => requests,
        Err(status) => return status.into_http(),
    };
    let call = Arc::new((node, head.extensions.remove::<Context>().unwrap_or_default()));
    let mut has_failed = false;
    // The body is not read past an error, which ends the call once the earlier renewals are answered.
    let requests = stream::poll_fn(move |context| {
        let next = if has_failed { Poll::Ready(None) } else { requests.poll_next_unpin(context) };
        has_failed |= matches!(next, Poll::Ready(Some(Err(_))));
        next
    });
    let renewals = requests.map(move |request| {
        let call = call.clone();
        // Boxed, because the queue of an idle stream holds room for one.
        Box::pin(async move { renew(&call.0, &call.1, request).await })
    });
    streaming::respond(in_order(renewals, &EXTRA_RENEWALS).boxed())
}

/// Runs `renewals` concurrently, as far as `extra` has permits, and yields their results in order.
fn in_order<F: Future>(
    renewals: impl Stream<Item = F> + Unpin,
    extra: &Semaphore,
) -> impl Stream<Item = F::Output> {
    let (mut renewals, mut running, mut permits) = (renewals.fuse(), FuturesOrdered::new(), Vec::new());
    stream::poll_fn(move |context| {
        loop {
            // Results come first, so that renewals which need not wait take no permit.
            if let Poll::Ready(Some(result)) = running.poll_next_unpin(context) {
                permits.pop();
                return Poll::Ready(Some(result));
            }
            let permit = match running.len() {
                0 => None,
                RENEWALS_PER_STREAM.. => return Poll::Pending,
                _ => match extra.try_acquire() {
                    Ok(permit) => Some(permit),
                    Err(_) => return Poll::Pending,
                },
            };
            match renewals.poll_next_unpin(context) {
                Poll::Ready(Some(renewal)) => {
                    running.push_back(renewal);
                    permits.extend(permit);
                }
                Poll::Ready(None) if running.is_empty() => return Poll::Ready(None),
                Poll::Ready(None) | Poll::Pending => return Poll::Pending,
            }
        }
    })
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

#[cfg(test)]
mod tests {
    use super::*;
    use futures::{FutureExt, channel::oneshot};
    use std::cell::Cell;

    #[tokio::test]
    async fn renewals_run_up_to_both_limits_and_are_answered_in_order() {
        for (permits, at_once) in [(0, 1), (5, 6), (1000, RENEWALS_PER_STREAM)] {
            let (extra, begun) = (Semaphore::new(permits), Cell::new(0));
            let (answers, renewals): (Vec<_>, Vec<_>) = (0..100).map(|_| oneshot::channel()).unzip();
            let mut results =
                in_order(stream::iter(renewals).inspect(|_| begun.set(begun.get() + 1)), &extra);
            for (number, answer) in answers.into_iter().enumerate().rev() {
                assert_eq!(results.next().now_or_never(), None);
                assert_eq!(begun.get(), at_once);
                answer.send(number).unwrap();
            }
            let all = results.by_ref().collect::<Vec<_>>().await;
            assert_eq!(all, (0..100).map(Ok).collect::<Vec<_>>());
            assert_eq!(extra.available_permits(), permits);
        }
    }
}
