//! The keys that a command is about.

use super::super::paging::Keys;
use crate::{go::quote::quote, transfer::is_reserved};
use bytes::Bytes;
use oxetcd_api::etcdserverpb::RangeRequest;
use oxetcd_client::Client;
use std::fmt;

/// One key, or all keys with a prefix. The empty prefix is the whole store.
#[derive(Clone, Debug)]
pub(crate) enum Scope {
    Key(Bytes),
    Prefix(Bytes),
}

impl Scope {
    /// The key or the prefix.
    pub(crate) fn name(&self) -> &Bytes {
        let (Scope::Key(name) | Scope::Prefix(name)) = self;
        name
    }

    /// A read of the scope at the current revision.
    pub(crate) fn range(&self) -> RangeRequest {
        match self {
            Scope::Key(key) => RangeRequest::key(key.clone()),
            Scope::Prefix(prefix) => RangeRequest::prefix(prefix.clone()),
        }
    }

    /// The scope's keys at `revision`, where 0 is the current revision.
    pub(crate) fn keys<'a>(&self, client: &'a Client, revision: i64) -> Keys<'a> {
        Keys::new(client, RangeRequest { revision, ..self.range() })
    }

    /// Whether `key` holds a limit that the scope includes without naming the limits.
    pub(crate) fn reserves(&self, key: &[u8]) -> bool {
        is_reserved(key, self.name())
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Scope::Prefix(prefix) if prefix.is_empty() => formatter.write_str("the store"),
            _ => formatter.write_str(&quote(self.name())),
        }
    }
}
