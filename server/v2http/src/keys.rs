//! `/v2/keys`: reads, writes and waits.

use crate::{
    DENIED, PREFIX,
    auth::Caller,
    body::{self, build_charged},
    form::Form,
    key_request::KeyRequest,
    reply::{V2Response, to_v2},
    watch,
};
use bytes::Bytes;
use http::{Method, header};
use hyper::{Request, Response};
use oxetcd_node::{Node, RequestNames, unix_nanos};
use oxetcd_transport::server::Account;
use oxetcd_v2::{Action, Code, Event, V2Error};
use percent_encoding::percent_decode;
use std::sync::Arc;
use tokio_util::sync::CancellationToken;
use tonic::body::Body;

const FORM: &str = "application/x-www-form-urlencoded";
const METHODS: [Method; 5] = [Method::HEAD, Method::GET, Method::PUT, Method::POST, Method::DELETE];

/// Handles a request for `key`. A watch ends when `closing` is cancelled.
pub(super) async fn answer(
    member: &Node,
    request: Request<body::Received>,
    key: &str,
    closing: &CancellationToken,
) -> Response<Body> {
    if !METHODS.contains(request.method()) {
        return V2Response::method_not_allowed(&METHODS).into_response();
    }
    let cluster = member.cluster_id();
    answered(member, request, key, closing).await.unwrap_or_else(|error| {
        V2Response::refusal(&error.without_prefix(PREFIX)).of_cluster(cluster).into_response()
    })
}

async fn answered(
    member: &Node,
    request: Request<body::Received>,
    key: &str,
    closing: &CancellationToken,
) -> Result<Response<Body>, V2Error> {
    let method = request.method().clone();
    let caller = Caller::of(&request);
    let account = request.extensions().get::<Account>().cloned();
    let names = request.extensions().get::<RequestNames>().filter(|_| method == Method::POST).cloned();

    let query = request.uri().query().unwrap_or_default().to_owned();
    let uri = request.uri().clone();
    let body = body_form(request).map_err(invalid_form)?;
    let is_read = [Method::GET, Method::HEAD].contains(&method);
    // The v2 store holds only text, and would replace other bytes.
    for part in [uri.path().as_bytes(), query.as_bytes(), &body].into_iter().filter(|_| !is_read) {
        percent_decode(part).decode_utf8().map_err(invalid_form)?;
    }
    let form = Form::parse(&[&String::from_utf8_lossy(&body), &query]).map_err(invalid_form)?;
    // Our extension, for `etcdutl migrate-v2`. A name may be hidden to keep it secret, so only root lists them.
    let lists_hidden = is_read && form.flag("hidden") == Some(true);
    let KeyRequest { request, no_value } = KeyRequest::parse(&method, key, &form, unix_nanos())?;
    if !caller.may_use_key(member, key, request.recursive()).await
        || lists_hidden && !caller.may_use_auth(member, false).await
    {
        return Err(V2Error::request(Code::Unauthorized, DENIED));
    }
    let (response, charge) = match method {
        Method::GET | Method::HEAD => {
            let quorum = method == Method::GET && request.quorum();
            if request.wait() && !quorum {
                return watch::watch(member, &request, (caller, key.to_owned()), account, closing);
            }
            if quorum {
                // A read barrier suffices; no log entry is needed.
                member.v2().sync().await.map_err(to_v2)?;
            }
            let path = request.path();
            let recursive = request.recursive();
            let read = || {
                member.v2().get_encoded(path, recursive, lists_hidden, |event| event_response(event, false))
            };
            build_charged(account.as_ref(), read, V2Response::body_bytes).await.map_err(to_v2)?
        }
        _ => {
            let event = member.v2().write(request).await.map_err(to_v2)?;
            if let (Some(names), Some(node)) = (names, &event.node) {
                let created = node.key.strip_prefix(PREFIX).unwrap_or(&node.key);
                names.0.lock().push(("created_key", created.to_owned()));
            }
            (event_response(Arc::unwrap_or_clone(event), no_value), None)
        }
    };
    let progress = member.progress();
    let body_bytes = response.body_bytes();
    let response = if lists_hidden { response.with("x-oxetcd-lists-hidden", 1) } else { response };
    let response = response
        .of_cluster(member.cluster_id())
        .with("x-raft-index", progress.committed)
        .with("x-raft-term", progress.term)
        .into_response();
    Ok(match charge {
        Some(charge) => charge.sending(response, body_bytes, 0),
        None => response,
    })
}

/// A form in the body of a request that may have one; empty for any other body.
fn body_form(request: Request<body::Received>) -> Result<Bytes, body::BodyError> {
    let kind = request.headers().get(header::CONTENT_TYPE).and_then(|kind| kind.to_str().ok()).unwrap_or("");
    let kind = kind.split(';').next().unwrap_or_default().trim();
    let may = [Method::PUT, Method::POST].contains(request.method());
    if !may || !kind.eq_ignore_ascii_case(FORM) {
        return Ok(Bytes::new());
    }
    request.into_body()
}

/// The response for an event.
fn event_response(mut event: Event, no_value: bool) -> V2Response {
    let status = if event.is_created() { 201 } else { 200 };
    event.strip_prefix(PREFIX);
    if no_value
        && matches!(event.action, Action::Set | Action::Create | Action::Update | Action::CompareAndSwap)
    {
        (event.node, event.prev_node) = (None, None);
    }
    V2Response::json(status, event.to_json() + "\n").with("x-etcd-index", event.etcd_index)
}

fn invalid_form(error: impl std::error::Error) -> V2Error {
    V2Error::request(Code::InvalidForm, error.to_string())
}
