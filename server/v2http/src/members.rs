//! `/v2/members` and `/v2/machines`: listing and changing the membership.

use crate::{DENIED, JSON, auth::Caller, body, reply::V2Response};
use http::{Method, header};
use hyper::Request;
use oxetcd_config::Url;
use oxetcd_machine::{Member, MemberId};
use oxetcd_node::{Context, Error, Node};
use serde::{Deserialize, Serialize};

const METHODS: [Method; 4] = [Method::GET, Method::POST, Method::DELETE, Method::PUT];

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Listed {
    id: String,
    name: String,
    #[serde(rename = "peerURLs")]
    peer_urls: Vec<String>,
    #[serde(rename = "clientURLs")]
    client_urls: Vec<String>,
}

#[derive(Serialize)]
struct List {
    members: Vec<Listed>,
}

/// The body of an add or update request.
#[derive(Default, Deserialize)]
#[serde(default)]
struct MemberRequest {
    #[serde(rename = "peerURLs")]
    peer_urls: Option<Vec<String>>,
}

impl From<Member> for Listed {
    fn from(member: Member) -> Self {
        let Member { id, name, peer_urls, client_urls, .. } = member;
        Listed { id: format!("{id:x}"), name, peer_urls, client_urls }
    }
}

/// The client URLs of all members, on one line.
pub(super) fn machines(member: &Node) -> V2Response {
    let mut urls: Vec<String> =
        member.cluster().members().into_iter().flat_map(|member| member.client_urls).collect();
    urls.sort();
    V2Response::text(200, &urls.join(", "))
}

/// Handles a request below `/v2/members`.
pub(super) async fn answer(member: &Node, request: Request<body::Received>, rest: &str) -> V2Response {
    if !METHODS.contains(request.method()) {
        return V2Response::method_not_allowed(&METHODS);
    }
    if !Caller::of(&request).may_use_members(member).await {
        return V2Response::message(401, DENIED);
    }
    let rest = rest.strip_prefix('/').unwrap_or(rest);
    let reply = match *request.method() {
        Method::GET => get(member, rest),
        Method::POST => add(member, request).await,
        ref method => match (method == Method::DELETE, id(rest)) {
            (_, Err(reply)) => reply,
            (true, Ok(id)) => remove(member, id).await,
            (false, Ok(id)) => update(member, id, request).await,
        },
    };
    reply.of_cluster(member.cluster_id())
}

fn get(member: &Node, rest: &str) -> V2Response {
    let members = member.cluster().members();
    match rest {
        "" => {
            let members = members.into_iter().map(Listed::from).collect();
            V2Response::json(200, oxetcd_v2::to_json(&List { members }) + "\n")
        }
        "leader" => {
            let leader = member.progress().leader;
            match members.into_iter().find(|member| Some(member.id) == leader) {
                Some(leader) => V2Response::json(200, oxetcd_v2::to_json(&Listed::from(leader)) + "\n"),
                None => V2Response::message(503, "During election"),
            }
        }
        _ => V2Response::message(404, "Not found"),
    }
}

async fn add(member: &Node, request: Request<body::Received>) -> V2Response {
    let urls = match peer_urls(request) {
        Ok(urls) => urls,
        Err(reply) => return reply,
    };
    match member.cluster().add(&Context::trusted(), &urls, false).await {
        Ok((added, _)) => V2Response::json(201, oxetcd_v2::to_json(&Listed::from(added)) + "\n"),
        Err(Error::MemberExists) => V2Response::message(409, "membership: ID exists"),
        Err(Error::PeerUrlExists) => V2Response::message(409, "membership: peerURL exists"),
        Err(error) => failed(&error),
    }
}

async fn remove(member: &Node, id: MemberId) -> V2Response {
    if member.cluster().is_removed(id) {
        return V2Response::message(410, &format!("Member permanently removed: {id:x}"));
    }
    match member.cluster().remove(&Context::trusted(), id).await {
        Ok(_) => V2Response::bare(204),
        Err(Error::MemberNotFound) => unknown(&format!("{id:x}")),
        Err(error) => failed(&error),
    }
}

async fn update(member: &Node, id: MemberId, request: Request<body::Received>) -> V2Response {
    let urls = match peer_urls(request) {
        Ok(urls) => urls,
        Err(reply) => return reply,
    };
    match member.cluster().update(&Context::trusted(), id, urls).await {
        Ok(_) => V2Response::bare(204),
        Err(Error::PeerUrlExists) => V2Response::message(409, "membership: peerURL exists"),
        Err(Error::MemberNotFound) => unknown(&format!("{id:x}")),
        Err(error) => failed(&error),
    }
}

/// The peer URLs in a body, sorted.
fn peer_urls(request: Request<body::Received>) -> Result<Vec<String>, V2Response> {
    let given = request.headers().get(header::CONTENT_TYPE).and_then(|kind| kind.to_str().ok()).unwrap_or("");
    let kind = match given.split_once(';') {
        Some((kind, _)) => kind.trim().to_ascii_lowercase(),
        None => given.to_owned(),
    };
    if kind != JSON {
        let text = format!("Bad Content-Type {kind}, accept application/json");
        return Err(V2Response::message(415, &text));
    }

    let body = request.into_body().map_err(bad_request)?;
    let wanted: MemberRequest = serde_json::from_slice(&body).map_err(bad_request)?;
    let urls = wanted.peer_urls.unwrap_or_default();
    if urls.is_empty() {
        return Err(bad_request("no valid URLs given"));
    }
    let urls: Result<Vec<Url>, _> = urls.iter().map(|url| url.parse::<Url>()).collect();
    let mut urls = urls.map_err(bad_request)?;
    urls.sort();
    Ok(urls.iter().map(ToString::to_string).collect())
}

fn id(rest: &str) -> Result<MemberId, V2Response> {
    if rest.is_empty() {
        return Err(V2Response::text(405, "Method Not Allowed\n"));
    }
    MemberId::from_hex(rest).ok_or_else(|| unknown(rest))
}

fn bad_request(error: impl std::fmt::Display) -> V2Response {
    V2Response::message(400, &error.to_string())
}

fn unknown(id: &str) -> V2Response {
    V2Response::message(404, &format!("No such member: {id}"))
}

fn failed(error: &Error) -> V2Response {
    tracing::warn!(%error, "failed to change the membership");
    V2Response::message(500, "Internal Server Error")
}
