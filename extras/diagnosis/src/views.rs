//! Each endpoint's own view of the cluster, read in an order in which members of one cluster cannot disagree.
//!
//! Views are read one at a time, in several passes over the endpoints, and each follows a linearizable read.
//! So in one cluster a later view is never older than an earlier one, however far a member lags and whatever
//! changes meanwhile.

use oxetcd_api::etcdserverpb::{Member, MemberListRequest, StatusRequest};
use oxetcd_client::Client;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// Fewer views of an endpoint cannot tell a disagreement from a change that was undone.
pub(super) const PASSES_MIN: usize = 3;
/// Further passes make it likely that two views have no write between them.
const PASSES_MAX: usize = 16;
const PASSES_TIME: Duration = Duration::from_secs(1);

/// One endpoint's state after a linearizable read.
#[derive(Clone, Debug, Default)]
pub(super) struct View {
    /// The position of its probe in the evidence.
    pub(super) probe: usize,
    pub(super) member_id: u64,
    pub(super) leader: u64,
    pub(super) term: u64,
    pub(super) applied: u64,
    pub(super) revision: i64,
    /// Ordered by id.
    pub(super) members: Vec<Member>,
}

/// The views of `clients`, each with the position of its probe, in the order of time. One that fails or takes
/// longer than `limit` is not asked again.
pub(super) async fn read(mut clients: Vec<(usize, Client)>, limit: Duration) -> Vec<View> {
    let began = Instant::now();
    let mut views = Vec::new();
    for pass in 0..PASSES_MAX {
        if clients.len() < 2 || pass >= PASSES_MIN && began.elapsed() > PASSES_TIME {
            break;
        }
        for (probe, client) in std::mem::take(&mut clients) {
            if let Ok(Some(view)) = timeout(limit, view(probe, &client)).await {
                views.push(view);
                clients.push((probe, client));
            }
        }
    }
    views
}

async fn view(probe: usize, client: &Client) -> Option<View> {
    let mut list = client.member_list(MemberListRequest { linearizable: true }).await.ok()?;
    let status = client.status(StatusRequest {}).await.ok()?;
    let header = status.header?;
    list.members.sort_by_key(|member| member.id);
    // A proxy may pass the two calls to different members, or list itself instead.
    let is_one_member = list.header?.member_id == header.member_id
        && list.members.iter().any(|member| member.id == header.member_id);
    is_one_member.then_some(View {
        probe,
        member_id: header.member_id,
        leader: status.leader,
        term: status.raft_term,
        applied: status.raft_applied_index,
        revision: header.revision,
        members: list.members,
    })
}
