//! The item that a watch yields.

use crate::Error;
use oxetcd_api::etcdserverpb::WatchResponse;

/// What a watch received.
#[derive(Clone, Debug, PartialEq)]
pub struct WatchUpdate {
    /// The answer of the server. Fragments are put together.
    pub response: WatchResponse,
    /// Why the watch has ended, if it has; nothing comes after this update then.
    pub error: Option<Error>,
}

impl WatchUpdate {
    /// Whether this only says that everything up to its header's revision has been received.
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
