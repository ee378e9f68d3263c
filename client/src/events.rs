//! A watch as single events, which ends with an error.

use crate::{Error, Watch};
use futures::{Stream, StreamExt as _};
use oxetcd_api::mvccpb::Event;
use std::{
    pin::Pin,
    task::{Context, Poll, ready},
    vec,
};

/// The events of a watch, in order: see [`Etcd::watch`](crate::Etcd::watch). Dropping it cancels the watch.
///
/// It resumes after a broken connection, as the [`Watch`] from which it is made. It is also a [`Stream`],
/// whose last item is always an error. Progress notifications are skipped.
#[derive(Debug)]
pub struct Events {
    watch: Watch,
    /// Events up to this revision are skipped. A watch that resumes before its first event repeats the
    /// revision at which it was created.
    skipped_revision: i64,
    /// The rest of the latest response.
    received: vec::IntoIter<Event>,
    end: Option<Error>,
    is_end_reported: bool,
}

impl From<Watch> for Events {
    fn from(watch: Watch) -> Self {
        Events::after(0, watch)
    }
}

impl Events {
    pub(crate) fn after(skipped_revision: i64, watch: Watch) -> Self {
        Events {
            watch,
            skipped_revision,
            received: vec::IntoIter::default(),
            end: None,
            is_end_reported: false,
        }
    }

    /// Waits for the next event. Cancel-safe.
    ///
    /// # Errors
    /// Each call returns the error that ended the watch. After [`Compacted`](crate::ErrorKind::Compacted),
    /// changes were missed: read the keys again, and watch from the revision after that read's.
    pub async fn recv(&mut self) -> Result<Event, Error> {
        std::future::poll_fn(|context| self.poll(context)).await
    }

    fn poll(&mut self, context: &mut Context<'_>) -> Poll<Result<Event, Error>> {
        loop {
            if let Some(event) = self.received.find(|event| event.revision() > self.skipped_revision) {
                return Poll::Ready(Ok(event));
            }
            if let Some(error) = &self.end {
                self.is_end_reported = true;
                return Poll::Ready(Err(error.clone()));
            }
            match ready!(self.watch.poll_next_unpin(context)) {
                Some(update) => {
                    (self.received, self.end) = (update.response.events.into_iter(), update.error)
                }
                None => self.end = Some(Error::Canceled),
            }
        }
    }
}

impl Stream for Events {
    type Item = Result<Event, Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        if self.is_end_reported { Poll::Ready(None) } else { self.poll(context).map(Some) }
    }
}
