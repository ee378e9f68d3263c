//! The item that a watch yields.

use crate::Error;
use oxetcd_api::etcdserverpb::WatchResponse;

/// What a watch received.
#[derive(Clone, Debug, PartialEq)]
pub struct WatchUpdate {
    /// The server's response, with fragments reassembled.
    pub response: WatchResponse,
    /// Why the watch has ended, if it has; nothing comes after this update then.
    pub error: Option<Error>,
}

impl WatchUpdate {
    /// Whether this is a progress notification: all events up to its header's revision have been delivered.
    ///
    /// Old servers, such as etcd 3.5.1, may answer a progress *request* before some of those events, which then follow.
    pub fn is_progress(&self) -> bool {
        let response = &self.response;
        let revision = response.header.map_or(0, |header| header.revision);
        response.events.is_empty()
            && !response.canceled
            && !response.created
            && response.compact_revision == 0
            && revision != 0
    }
}
