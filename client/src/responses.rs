//! Streamed responses, bounded by their call's deadline.

use crate::{Client, Error};
use futures::Stream as _;
use std::{
    future::Future as _,
    pin::Pin,
    task::{Context, Poll, ready},
};
use tokio::time::Sleep;
use tonic::Streaming;

/// The messages of one server stream.
#[derive(Debug)]
pub(crate) struct Responses<T> {
    client: Client,
    stream: Streaming<T>,
    /// The call's deadline. The member receives it too, but may ignore it.
    end: Option<Pin<Box<Sleep>>>,
    ended: bool,
}

impl<T> Responses<T> {
    /// `client` has a fixed deadline, or none.
    pub(crate) fn new(client: Client, stream: Streaming<T>) -> Self {
        let runtime = &client.inner.runtime;
        let end = client.options.deadline().map(|at| Box::pin(runtime.sleep(at - runtime.now())));
        Responses { client, stream, end, ended: false }
    }

    /// The next message; the stream ends after an error.
    pub(crate) fn poll(&mut self, context: &mut Context<'_>) -> Poll<Option<Result<T, Error>>> {
        if self.ended {
            return Poll::Ready(None);
        }
        let message = match Pin::new(&mut self.stream).poll_next(context) {
            Poll::Ready(message) => {
                message.map(|message| message.map_err(|status| self.client.stream_error(status)))
            }
            Poll::Pending => {
                let Some(end) = &mut self.end else { return Poll::Pending };
                ready!(end.as_mut().poll(context));
                Some(Err(Error::DeadlineExceeded))
            }
        };
        self.ended = !matches!(message, Some(Ok(_)));
        Poll::Ready(message)
    }
}
