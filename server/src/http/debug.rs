//! `/debug/vars`: the member's position in the raft log. etcd adds Go runtime statistics.

use super::Text;
use oxetcd_config::shown_arguments;
use oxetcd_node::{MemberProgress, Node};
use serde_json::json;
use std::time::Duration;

/// A raft loop that waits for its disk must not block this route.
const RAFT_TIMEOUT: Duration = Duration::from_secs(1);

/// Serves `/debug/vars`.
pub(crate) async fn vars(member: &Node) -> Text {
    let raft = tokio::time::timeout(RAFT_TIMEOUT, member.cluster().replication())
        .await
        .ok()
        .flatten()
        .unwrap_or_default();
    let progress = member.progress();
    let id = member.member_id();
    let hex = |id: u64| format!("{id:x}");
    let leads = progress.leader == id;
    let followed = |peer: &MemberProgress| {
        let state = if peer.snapshot_pending { "StateSnapshot" } else { "StateReplicate" };
        (hex(peer.id), json!({ "match": peer.matched, "next": peer.next, "state": state }))
    };
    let others: serde_json::Map<_, _> = raft.progress.iter().map(followed).collect();
    let status = json!({
        "id": hex(id),
        "term": progress.term,
        "vote": hex(progress.leader),
        "commit": progress.committed,
        "lead": hex(progress.leader),
        "raftState": if leads { "StateLeader" } else { "StateFollower" },
        "applied": progress.applied,
        "progress": others,
        "leadtransferee": "0",
    });
    let arguments: Vec<String> = std::env::args_os().map(|arg| arg.to_string_lossy().into_owned()).collect();
    let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile).current;
    let body = format!(
        "{{\n\"cmdline\": {},\n\"file_descriptor_limit\": {},\n\"raft.status\": {status}\n}}\n",
        json!(shown_arguments(&arguments)),
        json!(limit)
    );
    Text::ok(body).with_type("application/json; charset=utf-8")
}
