//! Reads the body of a snapshot's request, and gives up on a sender that stalls.

use super::STALL_TIMEOUT;
use bytes::{Bytes, BytesMut};
use http_body::Body;
use http_body_util::BodyExt;
use std::{fmt, io};
use tokio::time::timeout;

pub(super) struct Input<B> {
    body: B,
    /// What has arrived, and was not yet returned.
    pub(super) unread: Bytes,
    pub(super) received_bytes: u64,
}

impl<B> Input<B>
where
    B: Body<Data = Bytes> + Unpin,
    B::Error: fmt::Display,
{
    pub(super) fn new(body: B) -> Self {
        Input { body, unread: Bytes::new(), received_bytes: 0 }
    }

    /// Waits for another byte, or for the end.
    pub(super) async fn has_ended(&mut self) -> io::Result<bool> {
        while self.unread.is_empty() {
            let frame = match timeout(STALL_TIMEOUT, self.body.frame()).await {
                Err(_) => {
                    return Err(io::Error::new(io::ErrorKind::TimedOut, "timed out waiting for the sender"));
                }
                Ok(None) => return Ok(true),
                Ok(Some(Err(error))) => {
                    return Err(io::Error::new(io::ErrorKind::UnexpectedEof, error.to_string()));
                }
                Ok(Some(Ok(frame))) => frame,
            };
            self.unread = frame.into_data().unwrap_or_default();
            self.received_bytes += self.unread.len() as u64;
        }
        Ok(false)
    }

    /// The next bytes, at most `limit_bytes` of them; `None` at the end.
    pub(super) async fn up_to(&mut self, limit_bytes: usize) -> io::Result<Option<Bytes>> {
        if self.has_ended().await? {
            return Ok(None);
        }
        Ok(Some(self.unread.split_to(self.unread.len().min(limit_bytes))))
    }

    /// The next `length` bytes. An end before them is an error.
    pub(super) async fn exactly(&mut self, length: usize) -> io::Result<BytesMut> {
        let mut whole = BytesMut::with_capacity(length);
        while whole.len() < length {
            whole.extend_from_slice(
                &self.up_to(length - whole.len()).await?.ok_or(io::ErrorKind::UnexpectedEof)?,
            );
        }
        Ok(whole)
    }
}
