//! The names in a v2 request, for the audit log. Values and passwords are not read.

use crate::{
    body::Received,
    path::{Area, Route},
};
use http::Request;
use oxetcd_node::RequestNames;
use serde_json::{Map, Value};

/// The logged fields of JSON bodies, and their names in the log.
const FIELDS: [(&str, &str); 5] = [
    ("peerURLs", "peer_urls"),
    ("roles", "roles"),
    ("permissions", "permissions"),
    ("grant", "grant"),
    ("revoke", "revoke"),
];

/// Records the names, if the request is audited. Those of members, users and roles are in its path.
pub(crate) fn note(request: &Request<Received>, route: &Route) {
    let Some(names) = request.extensions().get::<RequestNames>() else { return };
    names.0.lock().extend(match (route.area, request.body()) {
        (Area::Keys, _) => vec![("key", route.rest.clone())],
        (Area::Members | Area::Auth, Ok(body)) => in_json(body),
        _ => Vec::new(),
    });
}

fn in_json(body: &[u8]) -> Vec<(&'static str, String)> {
    let first = serde_json::Deserializer::from_slice(body).into_iter::<Map<String, Value>>().next();
    let logged = |(key, value): (String, Value)| {
        let (_, field) = FIELDS.iter().find(|(name, _)| name.eq_ignore_ascii_case(&key))?;
        let list = serde_json::from_value::<Vec<String>>(value.clone());
        Some((*field, list.map_or_else(|_| value.to_string(), |list| list.join(","))))
    };
    first.and_then(Result::ok).into_iter().flatten().filter_map(logged).collect()
}
