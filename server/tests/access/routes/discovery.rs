//! Finds the routes that exist, so that the table cannot miss one.
//!
//! gRPC methods come from the descriptors, and from the names in the dispatcher's source. For HTTP, every
//! string in the source of a router is tried as a path on every port of a running member: what is not
//! answered with "not found" or "method not allowed" is a route.

use super::{
    table::{Port, Protocol, rows},
    wire::{Client, POOL},
};
use crate::support::Server;
use std::{collections::BTreeSet, path::Path};

/// Source directories, and the paths below which their routers match strings.
const SOURCES: [(&str, &[&str]); 10] = [
    ("server/src/http", &["/", "/livez/", "/readyz/"]),
    ("server/src", &[]),
    ("server/node/src", &[]),
    ("server/sharing/src", &[]),
    ("server/gateway/src", &["/v3/", "/v3beta/"]),
    ("server/v2http/src", &["/v2/", "/v2/auth/"]),
    ("consensus/peer/src", &[]),
    ("extras/timeline/src", &[]),
    ("extras/autopilot/member/src", &[]),
    ("extras/console/src", &["/console/"]),
];

/// The string literals without spaces in the Rust files below `dir`, but for those of unit tests.
fn literals(dir: &Path) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for entry in
        std::fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(dir)).expect("sources")
    {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            found.extend(literals(&path));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = std::fs::read_to_string(&path).expect("source");
            let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
            let is_path = |text: &&str| text.chars().all(|c| c.is_ascii_alphanumeric() || "/._-".contains(c));
            found.extend(code.split('"').filter(is_path).map(str::to_owned));
        }
    }
    found
}

#[test]
fn every_grpc_method_is_in_the_table() {
    let services: Vec<_> = POOL.services().collect();
    let methods = services.iter().flat_map(prost_reflect::ServiceDescriptor::methods);
    let mut wanted: BTreeSet<String> =
        methods.map(|method| format!("/{}/{}", method.parent_service().full_name(), method.name())).collect();
    for literal in literals(Path::new("server/services/src")) {
        let name = literal.trim_start_matches('/');
        if name.rsplit_once('.').is_some_and(|(_, service)| service.starts_with(char::is_uppercase)) {
            wanted.insert(format!("/{name}"));
        }
    }
    assert!(
        wanted.contains("/etcdserverpb.KV/RangeStream") && wanted.contains("/grpc.health.v1.Health/List")
    );
    for row in rows().iter().filter(|row| row.protocol == Protocol::Grpc) {
        let path = row.path();
        let (service, _) = path.rsplit_once('/').expect("a method");
        wanted.retain(|name| *name != path && name.trim_end_matches('/') != service);
    }
    assert!(wanted.is_empty(), "not in table.txt: {wanted:#?}");
}

#[tokio::test]
#[ignore = "full tier"]
async fn every_http_route_is_in_the_table() {
    let mut paths = BTreeSet::new();
    for (dir, prefixes) in SOURCES {
        for literal in literals(Path::new(dir)) {
            match literal.starts_with('/') {
                true => paths.extend([literal]),
                false => paths.extend(prefixes.iter().map(|prefix| format!("{prefix}{literal}"))),
            }
        }
    }
    // Every listener redirects an unclean path, whether or not it leads to a route.
    paths.retain(|path| oxetcd_gotext::url::clean_path(path) == *path);
    let dir = tempfile::tempdir().expect("a directory");
    let flags = ["--listen-metrics-urls=http://127.0.0.1:0", "--enable-pprof", "--unsafe-no-fsync"];
    let server = Server::start(dir.path(), &flags);
    let metrics = server.metrics().expect("a metrics port");
    let rows = rows();
    let mut found = Vec::new();
    for (port, address) in
        [(Port::Client, server.endpoint()), (Port::Metrics, metrics), (Port::Peer, server.peer())]
    {
        // With this deadline the gateway executes nothing, and no stream stays open.
        let client = Client { headers: vec![("grpc-timeout", "1n".to_owned())], ..Client::plain(address) };
        for path in &paths {
            for protocol in ["GET", "POST", "PUT", "DELETE"].map(Protocol::Http) {
                let response = client.send(protocol, path, "?").await;
                let is_missing =
                    response.contains("404 page not found") || response.contains(r#""Not Found""#);
                if !is_missing && !["301", "405", "501"].contains(&&response[9..12]) {
                    found.push((port, protocol, path.as_str()));
                }
            }
        }
    }
    // One for each router: the search works.
    for path in
        ["/readyz/non_learner", "/v3/kv/put", "/v2/auth/users", "/v2/spoken", "/raft/snapshot", "/console"]
    {
        assert!(found.iter().any(|(_, _, found)| *found == path), "{path} was not found");
    }
    found.retain(|(port, protocol, path)| !rows.iter().any(|row| row.covers(*port, *protocol, path)));
    assert!(found.is_empty(), "not in table.txt: {found:?}");
}
