//! Reads v2 keys from a data directory or a server.

use crate::v2ctl::{Cluster, Get, Keys, Node, RequestError};
use oxetcd_client::TlsConnector;
use oxetcd_datadir::{DatadirError, load_v2_tree};
use std::{path::Path, sync::Arc, time::Duration};

/// The namespace of keys in a saved tree.
const KEYS: &str = "/1";
const NANOS_PER_SECOND: i64 = 1_000_000_000;

/// A key or an empty directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Found {
    /// Its path.
    pub(super) path: String,
    /// Its value; `None` for a directory.
    pub(super) value: Option<String>,
    /// The remaining TTL, its own or a parent directory's; below 1 if it has expired.
    pub(super) ttl_s: Option<i64>,
}

/// Reads the data directory of a stopped member.
pub(super) fn in_data_dir(
    dir: &str,
    wal_dir: Option<&str>,
    prefix: &str,
) -> Result<Vec<Found>, DatadirError> {
    let (tree, unconfirmed) = load_v2_tree(Path::new(dir), wal_dir.map(Path::new))?;
    if unconfirmed > 0 {
        errln!(
            "Warning: the log ends with {unconfirmed} v2 write(s) not marked as committed, as after a crash. They are included, \
             since they may have been acknowledged. For the cluster's exact state, start it and use --from."
        );
    }
    let now = i64::try_from(jiff::Timestamp::now().as_nanosecond()).unwrap_or(i64::MAX);
    let files = tree.files(&format!("{KEYS}/{prefix}")).into_iter();
    let found = files.filter(|file| file.path != KEYS).map(|file| Found {
        path: file.path.strip_prefix(KEYS).unwrap_or(&file.path).to_owned(),
        value: file.value,
        // Rounded up, so that a key that has not expired is copied.
        ttl_s: file.expires.map(|at| (at - now + NANOS_PER_SECOND - 1).div_euclid(NANOS_PER_SECOND)),
    });
    Ok(found.collect())
}

/// Reads from a server that has the v2 API. Returns `None` if it does not list the `hidden` keys that are wanted.
pub(super) async fn served(
    endpoints: Vec<String>,
    tls: Option<Arc<dyn TlsConnector>>,
    user: Option<(String, String)>,
    timeout: Duration,
    prefix: &str,
    hidden: bool,
) -> Result<Option<Vec<Found>>, RequestError> {
    let endpoints = endpoints.iter().map(|endpoint| endpoint.trim().trim_end_matches('/').to_owned());
    let mut cluster = Cluster::of(endpoints.collect(), tls, timeout);
    if let Some((user, password)) = user {
        cluster = cluster.with_user(&user, &password);
    }
    let how = Get { recursive: true, quorum: true, hidden, ..Get::default() };
    let answer = Keys(&cluster).get(prefix, how).await?;
    let is_complete = answer.lists_hidden || !hidden || !answer.node.dir;
    let mut found = Vec::new();
    collect(answer.node, None, &mut found);
    Ok(is_complete.then_some(found))
}

fn collect(node: Node, above_ttl_s: Option<i64>, found: &mut Vec<Found>) {
    let own = Some(node.ttl).filter(|ttl| *ttl != 0);
    let ttl_s = own.into_iter().chain(above_ttl_s).min();
    let children = node.nodes.unwrap_or_default();
    if children.is_empty() {
        // The empty root is not reported.
        if !(node.dir && node.key.is_empty()) {
            found.push(Found { path: node.key, value: (!node.dir).then_some(node.value), ttl_s });
        }
        return;
    }
    for child in children {
        collect(child, ttl_s, found);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn v2_response_is_flattened() {
        let json = r#"{"dir":true,"nodes":[{"key":"/d","dir":true,"ttl":9,"nodes":[{"key":"/d/a","value":"1"},
            {"key":"/d/b","value":"","ttl":3}]},{"key":"/e","dir":true},{"key":"/f","value":"x"}]}"#;
        let mut found = Vec::new();
        let node = serde_json::from_str(json).expect("is JSON");
        collect(node, None, &mut found);
        let found = found.iter().map(|found| (&*found.path, found.value.as_deref(), found.ttl_s));
        let expected = [
            ("/d/a", Some("1"), Some(9)),
            ("/d/b", Some(""), Some(3)),
            ("/e", None, None),
            ("/f", Some("x"), None),
        ];
        assert_eq!(found.collect::<Vec<_>>(), expected);
    }
}
