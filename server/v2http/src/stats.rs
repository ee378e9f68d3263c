//! Counters: of the tree, of this member, and of the leader's followers.

use crate::reply::V2Response;
use oxetcd_gotext::duration::GoDuration;
use oxetcd_metrics::Rate;
use oxetcd_node::Node;
use serde::Serialize;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// etcd's minimum latency before the first sample: 2^63.
const NO_TIME: &str = "9223372036854775808";

/// The tree's counters.
pub(super) fn store(member: &Node) -> V2Response {
    let stats = member.v2().stats();
    V2Response::json(200, oxetcd_v2::to_json(&stats))
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Own {
    name: String,
    id: String,
    state: &'static str,
    start_time: String,
    leader_info: LeaderInfo,
    recv_append_request_cnt: u64,
    #[serde(skip_serializing_if = "is_zero")]
    recv_pkg_rate: f64,
    #[serde(skip_serializing_if = "is_zero")]
    recv_bandwidth_rate: f64,
    send_append_request_cnt: u64,
    #[serde(skip_serializing_if = "is_zero")]
    send_pkg_rate: f64,
    #[serde(skip_serializing_if = "is_zero")]
    send_bandwidth_rate: f64,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct LeaderInfo {
    leader: String,
    uptime: String,
    start_time: String,
}

fn is_zero(rate: &f64) -> bool {
    *rate == 0.0
}

/// This member's identity, its leader, and its append counters.
pub(super) fn own(member: &Node) -> V2Response {
    let id = member.member_id();
    let leader = member.progress().leader;
    let appends = &member.metrics().appends;
    let led_for = member.leader_since().map_or(Duration::ZERO, |since| since.elapsed());
    let (received, sent): (Rate, Rate) = appends.rates();
    let own = Own {
        name: member
            .cluster()
            .members()
            .into_iter()
            .find(|member| member.id == id)
            .map(|member| member.name)
            .unwrap_or_default(),
        id: format!("{id:x}"),
        state: if leader == Some(id) { "StateLeader" } else { "StateFollower" },
        start_time: text(appends.began),
        leader_info: LeaderInfo {
            leader: leader.map(|leader| format!("{leader:x}")).unwrap_or_default(),
            uptime: GoDuration(i64::try_from(led_for.as_nanos()).unwrap_or(i64::MAX)).to_string(),
            start_time: text(SystemTime::now().checked_sub(led_for).unwrap_or(UNIX_EPOCH)),
        },
        recv_append_request_cnt: received.count,
        recv_pkg_rate: received.per_second,
        recv_bandwidth_rate: received.bytes_per_second,
        send_append_request_cnt: sent.count,
        send_pkg_rate: sent.per_second,
        send_bandwidth_rate: sent.bytes_per_second,
    };
    V2Response::json(200, oxetcd_v2::to_json(&own))
}

fn text(time: SystemTime) -> String {
    let nanos = time.duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos();
    oxetcd_v2::to_rfc3339(i64::try_from(nanos).unwrap_or(i64::MAX))
}

/// Latency and counters of each follower. Only the leader serves them.
pub(super) fn leader(member: &Node) -> V2Response {
    let id = member.member_id();
    if member.progress().leader != Some(id) {
        return V2Response::message(403, "not current leader");
    }
    let followers = member.cluster().members().into_iter().filter(|other| other.id != id);
    let mut entries: Vec<(String, String)> = followers
        .map(|other| {
            let follower = member.metrics().appends.follower(other.id.get());
            let minimum = follower.minimum_ms.map_or_else(|| NO_TIME.to_owned(), |ms| ms.to_string());
            let latency = format!(
                "{{\"current\":{},\"average\":{},\"standardDeviation\":{},\"minimum\":{minimum},\"maximum\":{}}}",
                follower.current_ms,
                follower.average_ms,
                follower.deviation_ms(),
                follower.maximum_ms,
            );
            let counts = format!("{{\"fail\":{},\"success\":{}}}", follower.failures, follower.successes);
            (format!("{:x}", other.id), format!("{{\"latency\":{latency},\"counts\":{counts}}}"))
        })
        .collect();
    entries.sort();
    let entries: Vec<String> = entries.into_iter().map(|(id, stats)| format!("\"{id}\":{stats}")).collect();
    V2Response::json(200, format!("{{\"leader\":\"{id:x}\",\"followers\":{{{}}}}}", entries.join(",")))
}
