//! The memory of a request, and of the copies that the member makes of it.
//!
//! Half of the total is reserved while the request arrives. The rest may overdraw the limit, so that a
//! request waits only once.

use super::{Account, Charge, Exhausted};
use crate::limits::server::CALL_BYTES;
use bytes::{Bytes, BytesMut};
use http_body::Body as _;
use http_body_util::{BodyExt, Limited};
use tonic::{Status, body::Body};

/// A request body that is being received. Flow control stops its client while it waits for memory.
pub(in crate::server) struct Upload<'a> {
    account: Option<&'a Account>,
    copies: usize,
    /// The only frame so far. Most requests have no other, and need no copy.
    first: Bytes,
    all: BytesMut,
    charge: Option<Charge>,
}

impl<'a> Upload<'a> {
    pub(in crate::server) fn new(account: Option<&'a Account>, copies: usize) -> Self {
        Upload { account, copies, first: Bytes::new(), all: BytesMut::new(), charge: None }
    }

    pub(in crate::server) fn received(&self) -> &[u8] {
        if self.all.is_empty() { &self.first } else { &self.all }
    }

    pub(in crate::server) fn push(&mut self, data: Bytes) {
        if data.is_empty() {
            return;
        }
        if self.first.is_empty() && self.all.capacity() == 0 {
            self.first = data;
        } else {
            self.all.extend_from_slice(&std::mem::take(&mut self.first));
            self.all.extend_from_slice(&data);
        }
        if let Some(charge) = &self.charge {
            charge.lock().progress();
        }
    }

    /// Whether there is a buffer for `length` bytes, or they have arrived.
    pub(in crate::server) fn has_room(&self, length: usize) -> bool {
        length <= self.all.capacity().max(self.first.len())
    }

    /// Waits for a buffer of `length` bytes, which the client is expected to fill.
    pub(in crate::server) async fn expect(&mut self, length: usize) -> Result<(), Exhausted> {
        // No call may wait for memory while it holds some.
        self.charge = None;
        if let Some(account) = self.account.filter(|account| account.counts(length)) {
            self.charge
                .insert(account.reserve(length.saturating_mul(self.copies.div_ceil(2)), length).await?)
                .lock()
                .set_awaits_client(true);
        }
        let mut all = BytesMut::with_capacity(length);
        all.extend_from_slice(self.received());
        (self.first, self.all) = (Bytes::new(), all);
        Ok(())
    }

    /// The body, and the charge for its copies.
    pub(in crate::server) async fn finish(self) -> Result<(Bytes, Option<Charge>), Exhausted> {
        let body = if self.all.is_empty() { self.first } else { self.all.freeze() };
        let bytes = body.len().saturating_mul(self.copies) + CALL_BYTES;
        if let Some(mut charge) = self.charge.as_ref().map(Charge::lock) {
            charge.resize(bytes);
            charge.set_awaits_client(false);
        }
        let charge = match self.account.filter(|account| self.charge.is_none() && account.counts(body.len()))
        {
            // Boxed to keep the future of every call small.
            Some(account) => Some(Box::pin(account.reserve(bytes, body.len())).await?),
            None => self.charge,
        };
        Ok((body, charge))
    }
}

/// Why the body of a request could not be read.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BodyError {
    /// The body exceeds the limit. Holds the number of bytes read.
    #[error("http: POST too large")]
    TooLarge(usize),
    /// Too many requests wait for memory.
    #[error(transparent)]
    Exhausted(#[from] Exhausted),
    /// The connection failed.
    #[error("{}", .0.message())]
    Transport(#[from] Status),
}

/// Buffers a body of up to `limit_bytes`, of which the member will make `copies`, and returns it with the
/// charge for those.
///
/// # Errors
/// See [`BodyError`].
pub async fn read_body(
    mut body: Body,
    limit_bytes: usize,
    copies: usize,
    account: Option<&Account>,
) -> Result<(Bytes, Option<Charge>), BodyError> {
    let declared = body.size_hint().lower().min(limit_bytes as u64) as usize;
    let mut upload = Upload::new(account, copies);
    while let Some(frame) = body.frame().await.transpose()? {
        let data = frame.into_data().unwrap_or_default();
        let length = upload.received().len() + data.len();
        if length > limit_bytes {
            return Err(BodyError::TooLarge(length));
        }
        if !body.is_end_stream() && !upload.has_room(length) {
            // The buffer of a body without a declared length doubles.
            let expected = upload
                .expect(if length <= declared { declared } else { (2 * length).min(limit_bytes) })
                .await;
            if let Err(refusal) = expected {
                drop(upload);
                // An HTTP/1 client reads the refusal only after it has sent its body.
                let mut rest = Limited::new(body, limit_bytes);
                while let Some(Ok(_)) = rest.frame().await {}
                return Err(refusal.into());
            }
        }
        upload.push(data);
    }
    Ok(upload.finish().await?)
}
