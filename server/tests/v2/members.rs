//! Members and counters, and whether there is a v2 API at all.

use crate::{
    support::Server,
    v2::ask::{ask, ask_as, json},
};
use oxetcd_testkit::http::{Answer, open};
use serde_json::json;
use std::time::Duration;

#[test]
fn members_are_listed_added_and_changed() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::start(dir.path(), &[]);
    let (status, listed) = json(&server, "GET", "/v2/members", "");
    assert_eq!((status, &listed["members"][0]["name"]), (200, &json!("default")));
    let own = listed["members"][0]["id"].as_str().expect("an id").to_owned();
    assert_eq!(json(&server, "GET", "/v2/members/leader", "").1["id"], own.as_str());
    assert_eq!(ask(&server, "GET", "/v2/machines", "").text(), "http://127.0.0.1:2379\n");
    let change =
        |method: &str, path: &str, body: &str| ask_as(&server, method, path, "application/json", body);
    let urls = r#"{"peerURLs":["http://127.0.0.1:1"]}"#;
    assert_eq!(change("PUT", &format!("/v2/members/{own}"), urls).status, 204);
    assert_eq!(
        json(&server, "GET", "/v2/members", "").1["members"][0]["peerURLs"],
        json!(["http://127.0.0.1:1"])
    );
    let refused = change("POST", "/v2/members", urls).json();
    assert_eq!(refused, (409, json!({"message": "membership: peerURL exists"})));
    assert_eq!(change("POST", "/v2/members", "{}").status, 400);
    assert_eq!(ask(&server, "POST", "/v2/members", "").status, 415);
    assert_eq!(change("DELETE", "/v2/members/1234", "").json().1, json!({"message": "No such member: 1234"}));
    assert_eq!(change("DELETE", "/v2/members", "").status, 405);
    // Membership changes use v2 indexes too: two for the member's start, one for the version, one for the
    // URLs.
    assert_eq!(json(&server, "PUT", "/v2/keys/k", "value=").1["node"]["modifiedIndex"], 5);
    let added = change("POST", "/v2/members", r#"{"peerURLs":["http://127.0.0.1:2"]}"#).json();
    assert_eq!((added.0, &added.1["clientURLs"]), (201, &json!([])));
}

/// Posts an invalid raft message as a peer of `version`, and returns the HTTP status.
fn posted(server: &Server, version: &str) -> u16 {
    let cluster = ask(server, "GET", "/v2/keys", "").header("x-etcd-cluster-id").unwrap_or("").to_owned();
    let headers = [
        ("Host", "m"),
        ("X-Server-From", "a"),
        ("X-Server-Version", version),
        ("X-Min-Cluster-Version", "3.0.0"),
        ("X-Etcd-Cluster-ID", &cluster),
    ];
    let response =
        open(server.peer(), ("POST", "/raft"), &headers, "x", Duration::from_secs(60)).expect("sent");
    Answer::parse(&std::io::read_to_string(response).expect("an answer")).status
}

#[test]
fn etcd_3_6_peers_are_refused_while_v2_keys_exist() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::start(dir.path(), &[]);
    // 400 means that the peer was admitted and its message failed to parse; 412 that the peer was refused.
    let both = |server: &Server| (posted(server, "3.6.0"), posted(server, "3.5.1"));
    assert_eq!(both(&server), (400, 400));
    assert_eq!(json(&server, "PUT", "/v2/keys/k", "value=").0, 201);
    assert_eq!(both(&server), (412, 400));
    assert!(server.terminate().success());
    let server = Server::start(dir.path(), &[]);
    assert_eq!(both(&server), (412, 400));
    assert_eq!(json(&server, "DELETE", "/v2/keys/k", "").0, 200);
    assert_eq!(both(&server), (400, 400));
}

#[test]
fn v2_stats_are_served() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::start(dir.path(), &[]);
    json(&server, "PUT", "/v2/keys/k", "value=");
    // As in etcd, publishing the member's name and the cluster version count as sets too.
    assert_eq!(json(&server, "GET", "/v2/stats/store", "").1["setsSuccess"], 3);
    let (_, own) = json(&server, "GET", "/v2/stats/self", "");
    assert_eq!(
        (&own["name"], &own["state"], &own["id"]),
        (&json!("default"), &json!("StateLeader"), &own["leaderInfo"]["leader"])
    );
    let (status, leader) = json(&server, "GET", "/v2/stats/leader", "");
    assert_eq!((status, &leader["leader"], &leader["followers"]), (200, &own["id"], &json!({})));
}

#[test]
fn v2_api_can_be_disabled() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::start(dir.path(), &["--enable-v2=false"]);
    for path in ["/v2/keys", "/v2/members", "/v2/stats/self", "/v2/auth/enable"] {
        let answer = ask(&server, "GET", path, "");
        assert_eq!((answer.status, answer.text().as_str()), (404, "404 page not found\n"), "{path}");
    }
    assert_eq!(ask(&server, "GET", "/version", "").status, 200);
}
