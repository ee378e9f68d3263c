//! The Watch service. Events were encoded when they were applied, so it writes frames rather than messages.

use super::preconditions;
use crate::{call::WatcherAudit, status};
use bytes::{Bytes, BytesMut};
use futures::{StreamExt, TryStreamExt, stream};
use http::{Request, Response, header::USER_AGENT};
use oxetcd_node::{LaterEvents, Node, OnCreate, WatchStreamOptions};
use oxetcd_transport::server::{
    Account, Charge,
    streaming::{self, Outgoing},
    unary,
};
use oxetcd_watch::{Frame, FrameWriter, ReplyBody};
use parking_lot::Mutex;
use std::{
    sync::Arc,
    task::{Context, Poll, ready},
};
use tokio_util::sync::CancellationToken;
use tonic::{Code, Status, body::Body};

/// Messages from this size on get a charge of their own. For smaller ones, the connection's charges for their
/// pieces suffice.
const LARGE_BYTES: usize = 64 << 10;
/// Smaller buffers are copied, and share a piece.
const COPIED_BYTES: usize = 16 << 10;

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
        let (mut head, body) = request.into_parts();
        let metrics = self.node.metrics().clone();
        let requests = streaming::requests(&head.headers, body, self.node.limits().max_message_bytes())?;
        // The watch stream ends at a request that cannot be read, and does not report why.
        let failure = Arc::new(Mutex::new(None));
        let report = failure.clone();
        let requests = requests.inspect_err(move |status| {
            if !status::is_disconnect(status) {
                metrics.network.stream_failed("receive", "watch");
                *report.lock() = Some(status.clone());
            }
        });
        let context = head.extensions.remove().unwrap_or_default();
        let on_create = head.extensions.remove::<WatcherAudit>().map(|audit| -> OnCreate {
            Box::new(move |create, result| {
                audit.record(create, result.map_or_else(status::code_of, |()| Code::Ok))
            })
        });
        let options =
            WatchStreamOptions { requires_leader: preconditions::requires_leader(&head.headers), on_create };
        let frames = self.node.watches().open(context, requests, self.closing, options);
        let frames = frames.map_err(status::of)?;
        let account = head.extensions.remove::<Account>().map(Account::detached);
        if let Some(account) = &account {
            account.inner().mark_as_watch();
        }
        let drops_reasons = head
            .headers
            .get(USER_AGENT)
            .is_some_and(|agent| streaming::drops_cancel_reasons(agent.as_bytes()));
        // Such a client also gives up its watches after a stream reset, but resumes them after a lost
        // connection.
        for account in account.iter().filter(|_| drops_reasons) {
            account.inner().prefer_close();
        }
        let responses = frames.in_parts().map(move |message| {
            let (frame, later) = message.map_err(status::of)?;
            match &frame.reply().body {
                ReplyBody::Ended(reason) if drops_reasons => Err(Status::unavailable(reason.as_ref())),
                _ => Ok(WatchFrame::new(frame, later, account.as_ref())),
            }
        });
        let failure = stream::poll_fn(move |_| Poll::Ready(failure.lock().take().map(Err)));
        Ok(streaming::respond(responses.chain(failure).boxed()))
    }
}

struct WatchFrame {
    length: usize,
    source: Source,
    /// A charge of zero bytes, which only tracks whether the client reads. That works on a WebSocket too,
    /// whose frames have no charges.
    charge: Option<Charge>,
}

enum Source {
    Complete(FrameWriter),
    /// The bytes to write next, and those after them.
    InParts(Bytes, LaterEvents),
}

impl WatchFrame {
    fn new(frame: Frame, later: Option<LaterEvents>, account: Option<&Account>) -> Self {
        let event_bytes = frame.reply().size_bytes();
        let is_in_parts = later.is_some();
        let (length, source) = match later {
            None => (frame.encoded_len(), Source::Complete(frame.into_writer())),
            Some(events) => {
                let mut fields = Vec::new();
                frame.encode_fields(&mut fields);
                (fields.len() + events.remaining_len(), Source::InParts(fields.into(), events))
            }
        };
        if let Some(account) = &account {
            account.inner().set_event_bytes(event_bytes);
        }
        let charge =
            account.filter(|_| is_in_parts || length >= LARGE_BYTES).map(|account| account.charge(0));
        WatchFrame { length, source, charge }
    }
}

impl Outgoing for WatchFrame {
    fn encoded_len(&self) -> usize {
        self.length
    }

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Status>> {
        if let Source::InParts(next, events) = &mut self.source
            && next.is_empty()
        {
            *next = ready!(events.poll_take(context)).map_err(|error| unary::retryable(status::of(error)))?;
        }
        Poll::Ready(Ok(()))
    }

    fn write_next(&mut self, out: &mut BytesMut) -> Option<Bytes> {
        match &mut self.source {
            Source::Complete(writer) => writer.write_next(out),
            Source::InParts(next, _) if next.len() >= COPIED_BYTES => Some(std::mem::take(next)),
            Source::InParts(next, _) => {
                out.extend_from_slice(&std::mem::take(next));
                None
            }
        }
    }

    fn is_done(&self) -> bool {
        match &self.source {
            Source::Complete(writer) => writer.is_done(),
            Source::InParts(next, events) => next.is_empty() && events.remaining_len() == 0,
        }
    }

    fn charge(&self) -> Option<&Charge> {
        self.charge.as_ref()
    }
}
