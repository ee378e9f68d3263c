//! Plain HTTP endpoints for peers, and tools that act as one: the member list, this member's version, and the
//! hash of its data. Raft messages are handled by the transport.

use super::{Text, internal, leases, of_cluster, promote, version};
use http::{Method, StatusCode};
use http_body_util::{BodyExt, Limited};
use hyper::Request;
use oxetcd_node::{
    Error, Node,
    peer_routes::{
        BUMP_REVISION_HEADER, GATE_HEADER, LEASE_RENEW, LEASE_TIME_TO_LIVE, MEMBER_REPORT, PROMOTABLE,
        PROMOTE, V2_FROM_ETCD, V2_INDEX_HEADER, V2_SUPPORTED,
    },
};
use oxetcd_transport::server::Drained;
use serde::Serialize;
use serde_json::{Map, Value};

/// Request body size limit.
const BODY_LIMIT_BYTES: usize = 64 << 10;

/// Handles one request on the peer listener.
pub(crate) async fn answer(member: &Node, request: Request<Drained>) -> Text {
    let get = request.method() == Method::GET;
    match request.uri().path() {
        "/version" if request.method() == Method::HEAD => version(member),
        "/version" | "/members" | "/members/hashkv" | "/downgrade/enabled" if !get => {
            Text::method_not_allowed("GET")
        }
        "/version" => version(member),
        // A POST, so that no proxy answers from a cache.
        MEMBER_REPORT if request.method() == Method::POST => Text::json(member.cluster().report()),
        V2_SUPPORTED if get => {
            let body = if member.v2().is_from_etcd() { V2_FROM_ETCD } else { "true" };
            Text::ok(body).with_header(V2_INDEX_HEADER, member.v2().index())
        }
        LEASE_RENEW | LEASE_TIME_TO_LIVE => {
            #[cfg(feature = "failpoints")]
            oxetcd_node::failpoint(match request.uri().path() {
                LEASE_RENEW => "beforeServeHTTPLeaseRenew",
                _ => "beforeLookupWhenForwardLeaseTimeToLive",
            })
            .await;
            leases::answer(member, request).await
        }
        "/members" => members(member),
        "/downgrade/enabled" => downgrade_enabled(member).await,
        "/members/hashkv" => match hash_kv(member, request).await {
            Ok(answer) | Err(answer) => answer,
        },
        path => match (path.strip_prefix(PROMOTE), path.strip_prefix(PROMOTABLE)) {
            (Some(_), _) if request.method() != Method::POST => Text::method_not_allowed("POST"),
            (Some(id), _) => promote::promote(member, id, &request).await,
            (_, Some(_)) if !get => Text::method_not_allowed("GET"),
            (_, Some(id)) => promote::promotable(member, id).await,
            _ => Text::not_found(),
        },
    }
}

fn members(member: &Node) -> Text {
    let list = match serde_json::to_string(&member.cluster().members()) {
        Ok(list) => of_cluster(Text::json(list + "\n"), member),
        Err(error) => return internal(error),
    };
    match member.maintenance().bump_revision() {
        Some(revision) => list.with_header(BUMP_REVISION_HEADER, revision),
        None => list,
    }
}

async fn downgrade_enabled(member: &Node) -> Text {
    let answer = match member.cluster().is_downgrading().await {
        Ok(enabled) => Text::ok(enabled.to_string()).with_type("text/plain"),
        Err(error) => internal(format_args!("failed linearized read: {error}")),
    };
    of_cluster(answer, member)
}

/// etcd's JSON omits zero values.
#[derive(Serialize)]
struct HashResponse {
    header: HashHeader,
    #[serde(skip_serializing_if = "is_zero")]
    hash: u32,
    compact_revision: i64,
    #[serde(skip_serializing_if = "is_zero")]
    hash_revision: i64,
}

#[derive(Serialize)]
struct HashHeader {
    revision: i64,
}

fn is_zero<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

async fn hash_kv(member: &Node, request: Request<Drained>) -> Result<Text, Text> {
    let bad = |text: &str| Text::error(StatusCode::BAD_REQUEST, text);
    let id = member.cluster_id();
    if let Some(asked) = request.headers().get("x-etcd-cluster-id")
        && asked.as_bytes() != format!("{id:x}").as_bytes()
    {
        return Err(Text::error(StatusCode::PRECONDITION_FAILED, "cluster ID mismatch"));
    }
    if !member.maintenance().serves_hash(request.headers().contains_key(GATE_HEADER)) {
        return Err(bad(Error::Corrupt.to_string().trim_start_matches("etcdserver: ")));
    }
    // Our members send no User-Agent, and they may lack the bump marker or leave it out of their hash.
    let is_ours = !request.headers().contains_key(http::header::USER_AGENT);
    let body = Limited::new(request.into_body(), BODY_LIMIT_BYTES).collect().await;
    let body = body.map_err(|_| bad("error reading body"))?.to_bytes();
    let asked: Map<String, Value> =
        serde_json::from_slice(&body).map_err(|_| bad("error unmarshalling request"))?;
    let revision = match asked.get("revision") {
        None | Some(Value::Null) => 0,
        Some(revision) => revision.as_i64().ok_or_else(|| bad("error unmarshalling request"))?,
    };
    let (hash, revision) = member.maintenance().peer_hash(revision).await.map_err(|error| match error {
        Error::Stopped => internal(error),
        // This route has the store's text, without the prefix for clients.
        error => bad(error.to_string().trim_start_matches("etcdserver: ")),
    })?;
    let answer = HashResponse {
        header: HashHeader { revision },
        hash: if is_ours { hash.legacy } else { hash.etcd.hash },
        compact_revision: hash.etcd.compact_revision,
        hash_revision: hash.etcd.revision,
    };
    let text = serde_json::to_string(&answer).map_err(internal)?;
    Ok(of_cluster(Text::json(text), member))
}
