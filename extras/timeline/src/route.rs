//! `GET /timeline`: the revision at a time, and the times of revisions, for `etcdctl` and the console.

use crate::{Timeline, refusal::refusal};
use http::{Method, Request, StatusCode};
use oxetcd_transport::server::{Drained, Text, parameters};
use std::sync::Arc;

pub(crate) const PATH: &str = "/timeline";
/// Keeps the URL below the 8 KiB that reverse proxies accept.
const MAX_REVISIONS: usize = 500;

pub(super) async fn answer(timeline: Arc<Timeline>, request: Request<Drained>) -> Text {
    if request.method() != Method::GET {
        return Text::method_not_allowed("GET");
    }
    let Some((at_ms, revisions)) = parse(request.uri().query().unwrap_or("")) else {
        let text = format!(
            "expected at=UNIX_MILLISECONDS, or revisions= with up to {MAX_REVISIONS} comma-separated numbers"
        );
        return Text::error(StatusCode::BAD_REQUEST, text);
    };
    match timeline.host.admit(&request).await {
        Ok(_) => {
            Text::json(serde_json::to_string(&timeline.times(at_ms, &revisions).await).unwrap_or_default())
        }
        Err(error) => refusal(&error),
    }
}

/// Parses the parameters `at` and `revisions`, of which at least one is required.
fn parse(query: &str) -> Option<(Option<i64>, Vec<i64>)> {
    let at_ms = parameters(query, "at").next().map(|text| text.parse()).transpose().ok()?;
    let revisions: Vec<i64> = match parameters(query, "revisions").next() {
        Some(list) => list.split(',').map(|text| text.parse().ok()).collect::<Option<_>>()?,
        None => Vec::new(),
    };
    let is_valid = revisions.len() <= MAX_REVISIONS && (at_ms.is_some() || !revisions.is_empty());
    is_valid.then_some((at_ms, revisions))
}
