//! The v2 tree, which must have the same keys, indexes and recent events on all members.

use super::{
    Life,
    clients::{Response, http},
    features::Feature,
};
use crate::harness::autopilot::until;
use fastrand::Rng;
use oxetcd_testkit::poll;
use serde_json::Value;
use std::{collections::BTreeSet, time::Duration};

/// The random requests in one call of [`Life::write_v2_keys`].
const REQUESTS: usize = 8;
/// Keys with a short TTL have expired within this time, even on a busy machine.
const EXPIRY_LIMIT: Duration = Duration::from_secs(30);
/// The number of recent indexes whose events are compared.
const RECENT_EVENTS: u64 = 4;

impl Life {
    pub(super) fn uses_v2(&self) -> bool {
        self.has(Feature::V2) && !self.has(Feature::Official)
    }

    pub(super) async fn write_v2_keys(&mut self, url: &str) {
        for _ in 0..REQUESTS {
            let (method, path) = random_request(&mut self.rng);
            answered(url, method, &path).await;
        }
        self.write_lasting_v2_key(url).await;
    }

    async fn write_lasting_v2_key(&mut self, url: &str) {
        let key = format!("/lasting/{}", self.unique());
        let response = answered(url, "PUT", &format!("/v2/keys{key}?value=x")).await;
        assert!(response.status < 300, "{response:?}");
        self.model.v2_keys.insert(key);
    }

    pub(super) async fn check_v2(&mut self) {
        let urls = self.urls();
        // Keys may expire between the reads, so a difference must last.
        let compared = poll::retry_async(EXPIRY_LIMIT, Duration::from_millis(500), async || {
            // This write ends each wait for an event.
            self.write_lasting_v2_key(&urls[0]).await;
            let mut states = Vec::new();
            for url in &urls {
                let lasting = answered(url, "GET", "/v2/keys/lasting?quorum=true").await;
                let nodes = lasting.json["node"]["nodes"].as_array().into_iter().flatten();
                let keys: BTreeSet<_> = nodes.clone().filter_map(|node| node["key"].as_str()).collect();
                assert!(
                    keys.iter().eq(&self.model.v2_keys),
                    "{url} has {keys:?}, not {:?}",
                    self.model.v2_keys
                );
                let last_write = nodes.filter_map(|node| node["modifiedIndex"].as_u64()).max();
                states.push(state(url, last_write.expect("a key")).await);
            }
            if states.iter().all(|state| *state == states[0]) { Ok(()) } else { Err(states) }
        });
        if let Err(states) = compared.await {
            let lines: Vec<String> =
                states.iter().map(|state| format!("{:.600}", state.to_string())).collect();
            panic!("the members' v2 indexes, events or trees differ:\n{}", lines.join("\n"));
        }
    }
}

/// A member's index, its events up to the index `last_write`, and its tree.
async fn state(url: &str, last_write: u64) -> Value {
    let tree = answered(url, "GET", "/v2/keys?recursive=true&sorted=true&quorum=true").await;
    let mut parts = vec![Value::from(tree.v2_index)];
    for index in last_write.saturating_sub(RECENT_EVENTS).max(1)..=last_write {
        parts.push(
            answered(url, "GET", &format!("/v2/keys?wait=true&recursive=true&waitIndex={index}")).await.json,
        );
    }
    parts.push(tree.json);
    let mut state = Value::from(parts);
    remove_ttls(&mut state);
    state
}

/// Removes the remaining TTLs, which change with time.
fn remove_ttls(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.remove("ttl");
            fields.values_mut().for_each(remove_ttls);
        }
        Value::Array(nodes) => nodes.iter_mut().for_each(remove_ttls),
        _ => {}
    }
}

/// Sends a request, and retries while the member is unavailable.
async fn answered(url: &str, method: &str, path: &str) -> Response {
    until(async || {
        let response = http(url, method, path).await?;
        // "Not a file" can have a 5xx status, but is a final response.
        let is_final = response.status < 500 || response.json.to_string().contains("Not a file");
        if is_final { Ok(response) } else { Err(format!("{method} {url}{path}: {response:?}")) }
    })
    .await
}

/// A method and a path. There are few names, so that requests collide.
fn random_request(rng: &mut Rng) -> (&'static str, String) {
    let mut path = String::from("/v2/keys");
    for _ in 0..=rng.usize(..3) {
        path.push_str(["/a", "/b", "/_c", "/d"][rng.usize(..4)]);
    }
    let ttl = ["", "", "&ttl=0", "&ttl=1", "&ttl=2", "&ttl=1000"][rng.usize(..6)];
    let value = rng.usize(..3);
    match rng.usize(..9) {
        0 => ("POST", format!("{path}?value={value}{ttl}")),
        1 => ("PUT", format!("{path}?dir=true{ttl}")),
        2 => ("PUT", format!("{path}?prevExist=true&value={value}{ttl}")),
        3 => ("PUT", format!("{path}?prevValue={value}&value=0{ttl}")),
        4 => ("PUT", format!("{path}?refresh=true&prevExist=true&ttl=2")),
        5 => ("DELETE", format!("{path}?recursive=true")),
        6 => ("DELETE", format!("{path}?prevValue={value}")),
        _ => ("PUT", format!("{path}?value={value}{ttl}")),
    }
}
