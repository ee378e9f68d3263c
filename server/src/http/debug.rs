//! `/debug/vars`: the member's position in the raft log. etcd adds Go runtime statistics.

use super::Text;
use http::{Method, Request, StatusCode};
use http_body_util::{BodyExt, Limited};
use oxetcd_config::shown_arguments;
use oxetcd_logging::Level;
use oxetcd_machine::MemberId;
use oxetcd_node::{MemberProgress, Node};
use oxetcd_transport::server::Drained;
use serde::Deserialize;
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
    let hex = |id: MemberId| format!("{id:x}");
    let leader = format!("{:x}", MemberId::or_zero(progress.leader));
    let leads = progress.leader == Some(id);
    let followed = |peer: &MemberProgress| {
        let state = if peer.snapshot_pending { "StateSnapshot" } else { "StateReplicate" };
        (hex(peer.id), json!({ "match": peer.matched, "next": peer.next, "state": state }))
    };
    let others: serde_json::Map<_, _> = raft.progress.iter().map(followed).collect();
    let status = json!({
        "id": hex(id),
        "term": progress.term,
        "vote": leader,
        "commit": progress.committed,
        "lead": leader,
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

// `PUT /config/local/log`: changes the log level at run time.
//
// The path and its body are those of etcd 3.4, which later versions have dropped. It requires administrator
// rights, which every client has while auth is off.

/// The route's path.
pub(super) const PATH: &str = "/config/local/log";
/// Request body size limit.
const BODY_LIMIT_BYTES: usize = 4 << 10;

#[derive(Deserialize)]
struct LevelRequest {
    #[serde(rename = "Level")]
    level: String,
}

/// Handles the request.
pub(super) async fn log_level(member: &Node, request: Request<Drained>) -> Text {
    if request.method() != Method::PUT {
        return Text::method_not_allowed("PUT");
    }
    let bad = |text: String| Text::error(StatusCode::BAD_REQUEST, text);
    let (head, body) = request.into_parts();
    let Ok(body) = Limited::new(body, BODY_LIMIT_BYTES).collect().await else {
        return bad("error reading body".to_owned());
    };
    // Authorizes after reading the body, which a client could delay until after it has lost its permission.
    if let Err(error) =
        member.users().require_admin(&oxetcd_node::Context::of(&Request::from_parts(head, ()))).await
    {
        return Text::error(StatusCode::FORBIDDEN, error.to_string());
    }
    let level = match serde_json::from_slice::<LevelRequest>(&body.to_bytes()) {
        Ok(wanted) => wanted.level,
        Err(error) => return bad(format!("Invalid json body: {error}")),
    };
    let Some(level) = Level::parse(&level.to_ascii_lowercase()) else {
        return bad(format!("Invalid log level {level}"));
    };
    if !oxetcd_logging::set_level(level) {
        return Text::error(StatusCode::SERVICE_UNAVAILABLE, "logging is managed by the embedding program");
    }
    tracing::warn!("new-level" = level.name(), "changed the log level over HTTP");
    Text::no_content()
}
