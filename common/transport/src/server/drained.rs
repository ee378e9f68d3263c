//! Request bodies that are read to their end even if the handler responds without them.
//!
//! h2 resets a stream that is dropped before its request has ended. That is legal, but curl then discards the
//! response. And curl 7.88 waits forever if a response without a body arrives before it has sent its request.

use super::ResponseFuture;
use bytes::Bytes;
use http::{Method, Request, Version, header};
use http_body::{Body, Frame, SizeHint};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use std::{
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};
use tokio::{runtime::Handle, sync::oneshot};

/// The stream is reset if its request has not ended by then.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// The body of a request. If it is dropped early over HTTP/2, a task discards the rest.
pub struct Drained {
    /// `None` once it is taken.
    body: Option<Incoming>,
    must_drain: bool,
    /// Dropped with the body.
    reading: Option<oneshot::Sender<()>>,
}

impl Drained {
    /// Passes `request` to `handler`. A response without a body waits for the end of a request that has
    /// declared its length, unless it has `Expect: 100-continue`. The response to `HEAD` loses its body.
    pub fn serve(
        request: Request<Incoming>,
        handler: impl FnOnce(Request<Drained>) -> ResponseFuture,
    ) -> ResponseFuture {
        let must_drain = request.version() == Version::HTTP_2 && !request.body().is_end_stream();
        let will_end =
            request.body().size_hint().exact().is_some() && !request.headers().contains_key(header::EXPECT);
        // hyper drops the body of a response to `HEAD` only for HTTP/1.
        let drops_body = request.version() == Version::HTTP_2 && request.method() == Method::HEAD;
        let (reading, ended) = (must_drain && will_end).then(oneshot::channel).unzip();
        let response = handler(request.map(|body| Drained { body: Some(body), must_drain, reading }));
        if ended.is_none() && !drops_body {
            return response;
        }
        Box::pin(async move {
            let mut response = response.await?;
            if drops_body {
                *response.body_mut() = tonic::body::Body::empty();
            }
            if let Some(ended) = ended.filter(|_| response.body().is_end_stream()) {
                let _ = tokio::time::timeout(DRAIN_TIMEOUT, ended).await;
            }
            Ok(response)
        })
    }

    /// The body itself, for a handler that always reads it.
    #[expect(clippy::missing_panics_doc, reason = "only this method and `drop` take the body")]
    pub fn into_inner(mut self) -> Incoming {
        self.body.take().expect("not taken yet")
    }
}

impl Body for Drained {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        let Some(body) = &mut self.body else { return Poll::Ready(None) };
        let frame = ready!(Pin::new(body).poll_frame(context));
        self.must_drain &= matches!(frame, Some(Ok(_)));
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.as_ref().is_none_or(Body::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        self.body.as_ref().map(Body::size_hint).unwrap_or_default()
    }
}

impl Drop for Drained {
    fn drop(&mut self) {
        if let Some(mut body) = self.body.take().filter(|body| self.must_drain && !body.is_end_stream())
            && let Ok(runtime) = Handle::try_current()
        {
            let reading = self.reading.take();
            let drain = async move {
                while let Some(Ok(_)) = body.frame().await {}
                drop(reading);
            };
            runtime.spawn(tokio::time::timeout(DRAIN_TIMEOUT, drain));
        }
    }
}
