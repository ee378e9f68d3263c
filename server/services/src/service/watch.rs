//! The Watch service. Events were encoded when they were applied, so it writes frames rather than messages.

use crate::status;
use bytes::{Bytes, BytesMut};
use futures::{StreamExt, TryStreamExt};
use http::{Request, Response};
use oxetcd_node::Node;
use oxetcd_transport::server::streaming::{self, Outgoing};
use oxetcd_watch::FrameWriter;
use tokio_util::sync::CancellationToken;
use tonic::{Status, body::Body};

#[derive(Clone)]
pub(crate) struct WatchService {
    pub(crate) node: Node,
    /// Ends the streams when it is cancelled.
    pub(crate) closing: CancellationToken,
}

impl WatchService {
    /// Serves one call.
    pub(crate) async fn serve<B>(self, request: Request<B>) -> Response<Body>
    where
        B: http_body::Body<Data = Bytes> + Send + 'static,
        B::Error: Into<Box<dyn std::error::Error + Send + Sync>> + Send,
    {
        self.open(request.map(Body::new)).unwrap_or_else(Status::into_http)
    }

    fn open(self, request: Request<Body>) -> Result<Response<Body>, Status> {
        let ((mut head, body), metrics) = (request.into_parts(), self.node.metrics().clone());
        let requests = streaming::requests(&head.headers, body, self.node.limits().max_message_bytes())?;
        let requests = requests.inspect_err(move |status| {
            if !status::is_disconnect(status) {
                metrics.network.stream_failed("receive", "watch");
            }
        });
        let context = head.extensions.remove().unwrap_or_default();
        let frames = self.node.watches().open(context, requests, self.closing).map_err(status::of)?;
        let responses =
            frames.map_ok(|frame| WatchFrame { length: frame.encoded_len(), writer: frame.into_writer() });
        Ok(streaming::respond(responses.map_err(status::of).boxed()))
    }
}

struct WatchFrame {
    length: usize,
    writer: FrameWriter,
}

impl Outgoing for WatchFrame {
    fn encoded_len(&self) -> usize {
        self.length
    }

    fn write_next(&mut self, out: &mut BytesMut) -> Option<Bytes> {
        self.writer.write_next(out)
    }

    fn is_done(&self) -> bool {
        self.writer.is_done()
    }
}
