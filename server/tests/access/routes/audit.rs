//! Every route of the table that may have an effect leaves a line in the audit log, also if its client leaves
//! first.

use super::{
    Caller, POST, PUT, World,
    table::{self, Port, Protocol, Row, Verdict},
};
use crate::support::{http, http_get};
use serde_json::{Value, json};
use std::path::PathBuf;

/// The peer routes by which members replicate and forward what another member has recorded.
const BETWEEN_MEMBERS: [&str; 2] = ["/raft", "/leases"];
/// Routes that accept a POST, but change nothing.
const WITHOUT_EFFECT: [&str; 3] = ["/console", "/metrics", "/members/report"];
/// The route whose line names no keys. It gets up to 1,000 of them, and neither reads nor changes their values.
const WITHOUT_KEYS: &str = "/timeline/authors";
/// The keys in the table's requests.
const KEYS: [(&str, &str); 4] = [("L2s=", "/k"), ("L2ts", "/kl"), ("L2tl", "/ke"), ("/v2/keys/k", "/k")];

struct Audited {
    world: World,
    dir: tempfile::TempDir,
    failpoints: String,
}

impl Audited {
    async fn start() -> Audited {
        Audited::start_with(&[]).await
    }

    async fn start_with(flags: &[&str]) -> Audited {
        let dir = tempfile::tempdir().unwrap();
        let failpoints = oxetcd_testkit::free_address().to_string();
        let flag = format!("--audit-log={}", dir.path().join("audit").display());
        let world =
            World::start_with(false, &[&[&*flag], flags].concat(), &[("GOFAIL_HTTP", &failpoints)]).await;
        Audited { world, dir, failpoints }
    }

    fn path(&self) -> PathBuf {
        self.dir.path().join("audit")
    }

    async fn until<T>(&self, what: &str, check: impl FnMut() -> Option<T>) -> T {
        let found = self.world.server.process().wait_until_async(check).await;
        found.unwrap_or_else(|_| panic!("{what}: {:?}", std::fs::read_to_string(self.path())))
    }

    /// Waits for a line, and empties the log.
    async fn take(&self, what: &str, is_wanted: impl Fn(&Value) -> bool) -> Value {
        let find = || {
            std::fs::read_to_string(self.path())
                .unwrap()
                .lines()
                .flat_map(serde_json::from_str)
                .find(&is_wanted)
        };
        let line = self.until(what, find).await;
        std::fs::write(self.path(), "").unwrap();
        line
    }
}

fn may_have_effect(row: &Row) -> bool {
    let starts_with = |prefixes: &[&str]| prefixes.iter().any(|prefix| row.path().starts_with(prefix));
    let is_exempt = matches!(row.protocol, Protocol::Http("GET" | "OPTIONS"))
        || row.port == Port::Proxy
        || starts_with(&WITHOUT_EFFECT)
        || row.port == Port::Peer && starts_with(&BETWEEN_MEMBERS);
    !is_exempt && !row.verdicts.contains(&Verdict::Absent)
}

#[tokio::test]
#[ignore = "full tier"]
async fn every_route_is_recorded_with_its_user_and_keys() {
    let mut audited = Audited::start().await;
    let mut rpc = String::new();
    audited.world.client(Caller::Root, &audited.world.http, "").send(POST, "/v3/auth/status", "{}").await;
    audited.take("the set-up", |line| line["method"] == "etcdserverpb.Auth/AuthStatus").await;
    for row in table::rows().iter().filter(|row| may_have_effect(row) && !row.path().starts_with("/v3beta")) {
        let path = row.path();
        // A method's JSON routes follow its own row.
        if row.protocol == Protocol::Grpc {
            rpc = path[1..].to_owned();
        }
        let method = match row.protocol {
            Protocol::Http(verb) if !path.starts_with("/v3/") => format!("{verb} {path}"),
            _ => rpc.clone(),
        };
        audited.world.send(row, Caller::Root, None).await;
        let line = audited.take(&method, |line| line["method"] == method).await;
        let needs_user = row.verdicts[Caller::Anonymous as usize] == Verdict::Refused;
        assert!(!needs_user || line["user"] == "root", "{row:?}: {line}");
        for (_, key) in KEYS.iter().filter(|(sent, _)| row.body.contains(sent) || path == *sent) {
            assert_eq!(
                line.to_string().contains(&format!("\"{key}\"")),
                path != WITHOUT_KEYS,
                "{row:?}: {line}"
            );
        }
        assert!(!line.to_string().contains("secret"), "{line}");
    }
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_write_is_recorded_when_its_client_leaves_first() {
    let calls = [
        (Protocol::Grpc, "/etcdserverpb.KV/Put"),
        (Protocol::Grpc, "/v3lockpb.Lock/Unlock"),
        (POST, "/v3/kv/deleterange"),
        (PUT, "/v2/keys/k?value=secret"),
    ];
    for (protocol, path) in calls {
        let audited = Audited::start().await;
        let world = &audited.world;
        assert_eq!(http(&audited.failpoints, "PUT", "/raftBeforeSave", "sleep(600000)").status, 204);
        let pending = "\netcd_server_proposals_pending 1\n";
        let is_proposed = || http_get(&world.metrics.plain, "/metrics").1.contains(pending).then_some(());
        let client = world.client(Caller::User, &world.http, path);
        tokio::select! {
            response = client.send(protocol, path, r#"{"key":"L2s="}"#) => panic!("{path}: {response}"),
            () = audited.until(path, is_proposed) => {}
        }
        let line = audited.take(path, |line| line["result"] == "Cancelled").await;
        assert_eq!([&line["user"], &line["key"]], ["user", "/k"], "{line}");
        assert!(!line.to_string().contains("secret"), "{line}");
    }
}

#[tokio::test]
async fn large_requests_keep_all_their_keys() {
    let audited = Audited::start().await;
    let client = audited.world.client(Caller::Root, &audited.world.http, "");
    let deletes = vec![json!({"request_delete_range": {"key": "L2s="}}); 100];
    let txn = json!({"compare": [{"key": "L2ts"}], "success": deletes, "failure": deletes});
    client.send(POST, "/v3/kv/txn", &txn.to_string()).await;
    let line = audited.take("Txn", |line| line["method"] == "etcdserverpb.KV/Txn").await;
    assert_eq!(
        (line["operations"].as_array().unwrap().len(), &line["compares"][0]["key"]),
        (100, &json!("/kl"))
    );
    let campaign = json!({"name": "L2tl", "value": "dmFs".repeat(50_000)});
    client.send(POST, "/v3/election/campaign", &campaign.to_string()).await;
    let line = audited.take("Campaign", |line| line["method"] == "v3electionpb.Election/Campaign").await;
    assert_eq!(line["key"], "/ke");
}

#[tokio::test]
async fn names_that_the_server_chose_are_recorded() {
    let audited = Audited::start().await;
    let client = audited.world.client(Caller::Root, &audited.world.http, "/v2/keys/queue");
    client.send(POST, "/v2/keys/queue?noValueOnSuccess=true", "").await;
    let line = audited.take("POST", |line| line["method"] == "POST /v2/keys/queue").await;
    assert!(line["created_key"].as_str().is_some_and(|key| key.starts_with("/queue/0")), "{line}");
    let client = audited.world.client(Caller::Root, &audited.world.http, "");
    client.send(POST, "/v3/lease/grant", r#"{"TTL":77}"#).await;
    let line = audited.take("LeaseGrant", |line| line["ttl_s"] == 77).await;
    assert!(line["granted_lease"].is_string(), "{line}");
}

#[tokio::test]
async fn client_certificate_is_recorded_even_if_it_names_no_user() {
    for flag in ["--client-cert-auth=true", "--client-cert-auth=false"] {
        let audited = Audited::start_with(&[flag]).await;
        let world = &audited.world;
        world.client(Caller::Root, &world.http, "").send(POST, "/v3/auth/disable", "{}").await;
        let line = audited.take(flag, |line| line["method"] == "etcdserverpb.Auth/AuthDisable").await;
        assert_eq!(line.get("certificate"), None, "{line}");

        let client = world.client(Caller::UserCertificate, &world.http, "");
        for (protocol, path, method) in [
            (Protocol::Grpc, "/etcdserverpb.KV/Put", "etcdserverpb.KV/Put"),
            (POST, "/v3/kv/deleterange", "etcdserverpb.KV/DeleteRange"),
            (Protocol::WebSocket, "/v3/kv/range", "etcdserverpb.KV/Range"),
            (POST, "/v3/watch", "CreateWatcher"),
            (PUT, "/v2/keys/k", "PUT /v2/keys/k"),
            (PUT, "/config/local/log", "PUT /config/local/log"),
        ] {
            let body = if path == "/v3/watch" {
                r#"{"create_request":{"key":"L2s="}}"#
            } else {
                r#"{"key":"L2s="}"#
            };
            client.send(protocol, path, body).await;
            let line = audited.take(method, |line| line["method"] == method).await;
            assert_eq!(line["certificate"], "user", "{flag}: {line}");
        }
    }
}
