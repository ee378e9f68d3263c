//! Accessors of responses and events, whose protobuf fields are all optional.

use crate::{
    etcdserverpb::{RangeResponse, TxnResponse, response_op::Response},
    mvccpb::{Event, event::EventType},
};

impl Event {
    /// Whether the key was written.
    pub fn is_put(&self) -> bool {
        self.r#type() == EventType::Put
    }

    /// Whether the key was deleted, or its lease has ended.
    pub fn is_delete(&self) -> bool {
        self.r#type() == EventType::Delete
    }

    /// The key that has changed.
    pub fn key(&self) -> &[u8] {
        self.kv.as_ref().map_or(&[], |kv| &kv.key)
    }

    /// The new value; empty for a deletion.
    pub fn value(&self) -> &[u8] {
        self.kv.as_ref().map_or(&[], |kv| &kv.value)
    }

    /// The value before the change, if there was one and the watch has asked for `prev_kv`.
    pub fn previous_value(&self) -> Option<&[u8]> {
        self.prev_kv.as_ref().map(|kv| &*kv.value)
    }

    /// The revision of the change.
    pub fn revision(&self) -> i64 {
        self.kv.as_ref().map_or(0, |kv| kv.mod_revision)
    }
}

impl RangeResponse {
    /// The store's revision at the time of the read.
    pub fn revision(&self) -> i64 {
        self.header.as_ref().map_or(0, |header| header.revision)
    }
}

impl TxnResponse {
    /// The store's revision after the transaction.
    pub fn revision(&self) -> i64 {
        self.header.as_ref().map_or(0, |header| header.revision)
    }

    /// The responses of the ranges that ran, in order, without those of nested transactions.
    pub fn ranges(&self) -> impl Iterator<Item = &RangeResponse> {
        self.responses.iter().filter_map(|operation| match &operation.response {
            Some(Response::ResponseRange(range)) => Some(range),
            _ => None,
        })
    }
}
