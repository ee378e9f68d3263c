//! The audit log's record of a call: the caller, and the request.

use crate::audit::{Audit, Outcome, Record};
use bytes::Bytes;
use oxetcd_api::etcdserverpb::{WatchCreateRequest, WatchRequest, watch_request::RequestUnion};
use oxetcd_node::UserSlot;
use oxetcd_transport::server::{Remote, unary::PREFIX_BYTES};
use prost::Message;
use std::{
    borrow::Cow,
    sync::Arc,
    time::{Duration, SystemTime},
};
use tonic::Code;

/// Bytes of a stream that are kept. Only its first message is logged.
const KEPT_MAX_BYTES: usize = 16 << 10;

/// The method in the line of a watcher. It is no gRPC method, and so has no service.
const CREATE_WATCHER: &str = "CreateWatcher";

/// A call that will be written to the audit log.
pub(crate) struct Audited {
    pub(crate) audit: Arc<Audit>,
    pub(crate) path: Cow<'static, str>,
    pub(crate) remote: Remote,
    pub(crate) user: Option<UserSlot>,
    /// The request of a unary call.
    pub(crate) message: Option<Bytes>,
    /// The first bytes of a stream.
    pub(crate) kept: Vec<u8>,
    pub(crate) outcome: Outcome,
}

impl Audited {
    /// Keeps received bytes, up to the limit.
    pub(super) fn observe(&mut self, data: &[u8]) {
        let free = KEPT_MAX_BYTES - self.kept.len().min(KEPT_MAX_BYTES);
        self.kept.extend_from_slice(&data[..data.len().min(free)]);
    }

    /// The log for the watchers of this stream.
    pub(crate) fn of_watchers(&self) -> WatcherAudit {
        WatcherAudit { audit: self.audit.clone(), remote: self.remote, user: self.user.clone() }
    }

    /// Queues the record of the finished call.
    pub(super) fn end(self, code: Code, took: Duration) {
        let Audited { audit, path, remote, user, message, kept, outcome } = self;
        let record = Record { ended: SystemTime::now(), remote, user, path, code, took, outcome, http: None };
        audit.record(record, message.as_deref().or(first_message(&kept)).unwrap_or_default());
    }
}

/// Writes a line for each watcher of a stream. The stream's own line shows only the first, and outlives its
/// refusal.
#[derive(Clone)]
pub(crate) struct WatcherAudit {
    audit: Arc<Audit>,
    remote: Remote,
    user: Option<UserSlot>,
}

impl WatcherAudit {
    /// Queues the record of a request for a watcher.
    pub(crate) fn record(&self, create: &WatchCreateRequest, code: Code) {
        let record = Record {
            ended: SystemTime::now(),
            remote: self.remote,
            user: self.user.clone(),
            path: CREATE_WATCHER.into(),
            code,
            took: Duration::ZERO,
            outcome: Default::default(),
            http: None,
        };
        let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create.clone())) };
        self.audit.record(record, &request.encode_to_vec());
    }
}

/// The first message of a body, if all of it is there and it is not compressed.
fn first_message(body: &[u8]) -> Option<&[u8]> {
    let (prefix, rest) = body.split_first_chunk::<PREFIX_BYTES>()?;
    let [0, length @ ..] = prefix else { return None };
    rest.get(..u32::from_be_bytes(*length) as usize)
}

#[cfg(test)]
mod tests {
    use super::first_message;

    #[test]
    fn first_message_needs_a_complete_frame() {
        assert_eq!(first_message(&[0, 0, 0, 0, 2, 7, 8, 0, 0]), Some(&[7, 8][..]));
        for cut in [&[][..], &[0, 0], &[0, 0, 0, 0, 2, 7], &[1, 0, 0, 0, 1, 7]] {
            assert_eq!(first_message(cut), None);
        }
    }
}
