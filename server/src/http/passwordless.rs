//! `GET /console/passwordless`: the users who were added with `--no-password`, which etcd's API does not reveal.

use super::{Text, context};
use http::{Method, Request, StatusCode};
use oxetcd_api::etcdserverpb::AuthUserListRequest;
use oxetcd_node::{Error, Node};
use serde_json::Value;

pub(crate) const PATH: &str = "/console/passwordless";

/// Responds with their names as a JSON array. Listing the users needs the root role.
pub(crate) async fn answer<B>(member: &Node, request: &Request<B>) -> Text {
    if request.method() != Method::GET {
        return Text::method_not_allowed("GET");
    }
    let users = member.users();
    match users.user_list(&context(request), AuthUserListRequest::default()).await {
        Ok(list) => {
            let names: Value = list.users.into_iter().filter(|name| users.is_passwordless(name)).collect();
            Text::ok(names.to_string()).with_type("application/json")
        }
        Err(error @ Error::Auth(_)) => Text::error(StatusCode::FORBIDDEN, error.to_string()),
        Err(error) => Text::error(StatusCode::SERVICE_UNAVAILABLE, error.to_string()),
    }
}
