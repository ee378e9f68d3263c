//! Reads the whole body of a plain HTTP request within the budget.

use super::{Account, Charge, Exhausted};
use crate::limits::server::{CALL_BYTES, UNDECLARED_BYTES};
use bytes::{Bytes, BytesMut};
use http_body::Body as _;
use http_body_util::BodyExt;
use tonic::{Status, body::Body};

/// Why the body of a request could not be read.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BodyError {
    /// It exceeds the limit, with so many bytes read.
    #[error("http: POST too large")]
    TooLarge(usize),
    /// Too many requests wait for memory.
    #[error(transparent)]
    Exhausted(#[from] Exhausted),
    /// The connection failed.
    #[error("{}", .0.message())]
    Transport(#[from] Status),
}

/// Buffers a body of up to `limit_bytes`, of which the member will make `copies`, and returns it with the charge for those.
///
/// It waits for a reservation first. A body without a declared length reserves `limit_bytes` once it has proved large.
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
    let (mut all, mut charge) = (BytesMut::new(), None);
    loop {
        if let (None, Some(account)) = (&charge, account)
            && (account.counts(declared) || all.len() > UNDECLARED_BYTES)
        {
            let (length, copies) = if all.is_empty() { (declared, copies) } else { (limit_bytes, 1) };
            let reserved = account.reserve_request(length, copies).await?;
            all.reserve(declared);
            body = reserved.clone().receiving(body);
            charge = Some(reserved);
        }
        let Some(frame) = body.frame().await.transpose()? else { break };
        all.extend_from_slice(frame.data_ref().map_or(&[], |data| &data[..]));
        if all.len() > limit_bytes {
            return Err(BodyError::TooLarge(all.len()));
        }
    }
    if let Some(charge) = &charge {
        charge.resize(all.len() * copies + CALL_BYTES);
    }
    Ok((all.freeze(), charge))
}
