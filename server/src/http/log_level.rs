//! `PUT /config/local/log`: changes the log level at run time.
//!
//! The path and its body are those of etcd 3.4, which later versions have dropped. It requires administrator
//! rights, which every client has while auth is off.

use super::{Text, context};
use http::{Method, Request, StatusCode};
use http_body_util::{BodyExt, Limited};
use oxetcd_logging::Level;
use oxetcd_node::Node;
use oxetcd_transport::server::Drained;
use serde::Deserialize;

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
pub(super) async fn answer(member: &Node, request: Request<Drained>) -> Text {
    if request.method() != Method::PUT {
        return Text::method_not_allowed("PUT");
    }
    let bad = |text: String| Text::error(StatusCode::BAD_REQUEST, text);
    let (head, body) = request.into_parts();
    let Ok(body) = Limited::new(body, BODY_LIMIT_BYTES).collect().await else {
        return bad("error reading body".to_owned());
    };
    // Authorizes after reading the body, which a client could delay until after it has lost its permission.
    if let Err(error) = member.users().require_admin(&context(&Request::from_parts(head, ()))).await {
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
