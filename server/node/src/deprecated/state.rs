//! The member's state, as in earlier releases.

use super::{Error, Status, to_status};
use crate::leader::Lost;
pub use crate::shared::{Progress, RequestLimits, Shared, Shutdown, unix_nanos};
use oxetcd_machine::{Outcome, Response};
use std::{
    pin::Pin,
    task::{Context, Poll},
};
use tokio::sync::oneshot;

pub struct Proposal(pub oneshot::Receiver<Result<Outcome, Lost>>);

impl Future for Proposal {
    type Output = Result<Response, Status>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.0).poll(context).map(|settled| {
            settled.map_err(|_| to_status(Error::Stopped))?.map_err(to_status)?.map_err(to_status)
        })
    }
}

pub enum Barrier {
    Ready,
    Waiting(oneshot::Receiver<()>),
}

impl Future for Barrier {
    type Output = Result<(), Status>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        match &mut *self {
            Barrier::Ready => Poll::Ready(Ok(())),
            Barrier::Waiting(receiver) => {
                Pin::new(receiver).poll(context).map_err(|_| to_status(Error::Timeout))
            }
        }
    }
}
