//! `GET /console/passwordless`: the users who were added with `--no-password`, which etcd's API does not reveal.

use http::{Method, Request, StatusCode};
use oxetcd_api::etcdserverpb::AuthUserListRequest;
use oxetcd_node::{Context, Error, Node};
use oxetcd_transport::server::{Drained, Text};
use serde_json::Value;

pub(crate) const PATH: &str = "/console/passwordless";

/// Responds with their names as a JSON array. Listing the users needs the root role.
pub(crate) async fn answer(member: &Node, request: Request<Drained>) -> Text {
    if request.method() != Method::GET {
        return Text::method_not_allowed("GET");
    }
    let users = member.users();
    match users.user_list(&Context::of(&request), AuthUserListRequest::default()).await {
        Ok(list) => {
            let names: Value = list.users.into_iter().filter(|name| users.is_passwordless(name)).collect();
            Text::json(names.to_string())
        }
        Err(error @ Error::Auth(_)) => Text::error(StatusCode::FORBIDDEN, error.to_string()),
        Err(error) => Text::error(StatusCode::SERVICE_UNAVAILABLE, error.to_string()),
    }
}
