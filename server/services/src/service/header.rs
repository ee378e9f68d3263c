//! Response headers. The state machine supplies the revision; the member adds its identity.

use oxetcd_api::etcdserverpb::ResponseHeader;
use oxetcd_node::state::Shared;

/// The header of an answer that was given at `header.revision`, or at the current revision if it says none.
pub(crate) fn complete(member: &Shared, header: Option<ResponseHeader>) -> Option<ResponseHeader> {
    let revision = header.map_or(0, |header| header.revision);
    let revision = if revision == 0 { member.machine().store().revision() } else { revision };
    Some(ResponseHeader { revision, ..member.header() })
}
