//! Finds the author of an applied log entry. This code runs in the apply loop.

use super::table::{LEASE_ENDED, Table};
use bytes::Bytes;
use oxetcd_api::{
    EventBatch, EventKind,
    etcdserverpb::{InternalRaftRequest, RequestOp, TxnRequest, compare::CompareTarget, request_op::Request},
};
use oxetcd_machine::{Effects, Kind, Machine, Outcome, meta::Applied};
use oxetcd_node::extra::Observer;
use parking_lot::Mutex;
use prost::Message;

/// The header of an `InternalRaftRequest`. Decoding it skips the request.
#[derive(Message)]
struct Envelope {
    #[prost(message, optional, tag = "100")]
    header: Option<Header>,
}

#[derive(Message)]
struct Header {
    /// etcd 3.6 and older allow names that are not UTF-8.
    #[prost(bytes = "bytes", tag = "2")]
    username: Bytes,
}

/// Records the authors of one batch.
pub(super) struct Recorder<'a> {
    pub(super) machine: &'a Machine,
    pub(super) table: &'a Mutex<Table>,
}

impl Observer for Recorder<'_> {
    fn entry(&mut self, _at: Applied, data: &Bytes, _id: u64, _outcome: &Outcome, effects: &Effects) {
        let Some(changes) = &effects.events else { return };
        // While authentication is disabled, nothing has verified the name in a header.
        if !self.machine.auth().is_enabled() {
            return;
        }
        // The log attributes an expiry to root, so it looks like a revocation by that user.
        if effects.revoked_lease.is_some() {
            self.table.lock().push(changes.revision, LEASE_ENDED);
            return;
        }
        let Ok(Envelope { header: Some(Header { username }) }) = Envelope::decode(data.clone()) else {
            return;
        };
        let may_be_the_member =
            username == "root" && effects.kind == Kind::Txn && looks_like_withdrawal(data, changes);
        if !username.is_empty() && !may_be_the_member {
            self.table.lock().push(changes.revision, &username);
        }
    }
}

/// Whether a transaction has the form with which a member removes a waiter that has given up on a lock or an
/// election. The member does that as root, whoever the waiter was.
///
/// Such a transaction deletes one key, whose name ends in a lease's id, if both of its revisions are unchanged.
fn looks_like_withdrawal(data: &Bytes, changes: &EventBatch) -> bool {
    let [event] = &changes.events[..] else { return false };
    let last_part = event.key.rsplit(|byte| *byte == b'/').next().unwrap_or_default();
    let lease = last_part.strip_prefix(b"-").unwrap_or(last_part);
    if event.kind != EventKind::Delete || !lease.iter().all(u8::is_ascii_hexdigit) {
        return false;
    }
    let Ok(InternalRaftRequest { txn: Some(outer), .. }) = InternalRaftRequest::decode(data.clone()) else {
        return false;
    };
    // An outer transaction may spare the key while it is the first in its queue.
    let txn: &TxnRequest = match &outer.failure[..] {
        [RequestOp { request: Some(Request::RequestTxn(inner)) }] => inner,
        _ => &outer,
    };
    txn.compare.iter().map(|compare| compare.target()).eq([CompareTarget::Create, CompareTarget::Mod])
}
