//! A response body that can be ended early with a status.
//!
//! Streams may last for weeks. When the member stops, or has lost its leader, their clients must be notified,
//! so that they reconnect to another member.

use super::metered::Messages;
use bytes::Bytes;
use futures::future::BoxFuture;
use http::HeaderMap;
use http_body::{Body, Frame};
use std::{
    future::Future,
    pin::Pin,
    task::{Context, Poll},
};
use tonic::Status;

/// The body of a stream's responses.
pub(crate) struct Until<B> {
    /// Dropped at the end, which also stops whatever produces the responses.
    body: Option<B>,
    interrupted: BoxFuture<'static, Status>,
    messages: Messages,
}

impl<B> Until<B> {
    /// Wraps `body`. If `interrupted` resolves before the body ends, the stream ends with that status.
    pub(crate) fn new(body: B, interrupted: impl Future<Output = Status> + Send + 'static) -> Self {
        Until { body: Some(body), interrupted: Box::pin(interrupted), messages: Messages::default() }
    }
}

impl<B: Body<Data = Bytes> + Unpin> Body for Until<B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, B::Error>>> {
        let Some(body) = &mut self.body else { return Poll::Ready(None) };
        // Frames that are ready are sent first.
        if let Poll::Ready(frame) = Pin::new(body).poll_frame(context) {
            if let Some(data) = frame.iter().flatten().find_map(Frame::data_ref) {
                self.messages.take(data);
            }
            return Poll::Ready(frame);
        }
        // Never interrupts within a message: the client would report the truncation instead of the status.
        if self.messages.is_within() {
            return Poll::Pending;
        }
        let Poll::Ready(status) = self.interrupted.as_mut().poll(context) else { return Poll::Pending };
        self.body = None;
        let mut trailers = HeaderMap::new();
        // These messages are plain ASCII, so they are valid header values.
        let _ = status.add_header(&mut trailers);
        Poll::Ready(Some(Ok(Frame::trailers(trailers))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.as_ref().is_none_or(Body::is_end_stream)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http_body_util::{BodyExt, StreamBody};
    use std::convert::Infallible;
    use tokio::sync::{mpsc, oneshot};
    use tonic::Code;

    #[tokio::test]
    async fn ready_frames_precede_final_status() {
        let (frames, mut sent) = mpsc::unbounded_channel::<Bytes>();
        let (tell, told) = oneshot::channel();
        let answers = futures::stream::poll_fn(move |context| {
            sent.poll_recv(context).map(|data| data.map(|data| Ok::<_, Infallible>(Frame::data(data))))
        });
        let told = async { told.await.unwrap_or_else(|_| Status::ok("never told")) };
        let mut body = Until::new(StreamBody::new(answers), told);
        frames.send("\0\0\0\0\x03".into()).expect("open");
        tell.send(Status::unavailable("gone")).expect("open");
        assert!(body.frame().await.is_some());
        assert!(
            futures::FutureExt::now_or_never(body.frame()).is_none(),
            "it waits for the rest of the message"
        );
        frames.send("one".into()).expect("open");
        let first = body.frame().await.and_then(Result::ok).and_then(|frame| frame.into_data().ok());
        assert_eq!(first.as_deref(), Some(&b"one"[..]));
        let last = body.frame().await.and_then(Result::ok).and_then(|frame| frame.into_trailers().ok());
        let status = last.and_then(|trailers| Status::from_header_map(&trailers));
        let status = status.map(|status| (status.code(), status.message().to_owned()));
        assert_eq!(status, Some((Code::Unavailable, "gone".to_owned())));
        assert!(body.frame().await.is_none() && frames.is_closed());
    }
}
