//! `POST /timeline/authors`: authors are right or unknown, and only the readers of a key learn them.

use crate::{
    harness::cluster::{Cluster, copy_dir},
    support::{Server, http_with, wait_until},
};
use base64::{Engine, engine::general_purpose::STANDARD};
use etcd_client::{Client, ConnectOptions, LockOptions, Permission, PutOptions, Txn, TxnOp};
use serde_json::{Value, json};
use std::{fs, os::unix::fs::PermissionsExt};

type Outcome<T = ()> = Result<T, Box<dyn std::error::Error>>;

const FLAGS: &[&str] = &["--bcrypt-cost=4"];
const LEASE_ENDED: &str = "(lease ended)";
const UNKNOWN: &str = "(unknown)";

/// Adds root, and the tenants anna and bob, who may use the keys below their names.
async fn enable_auth(endpoint: &str) -> Outcome {
    let mut client = Client::connect([endpoint], None).await?;
    for name in ["root", "anna", "bob"] {
        client.role_add(name).await?;
        client.role_grant_permission(name, Permission::read_write(format!("{name}/")).with_prefix()).await?;
        client.user_add(name, "p", None).await?;
        client.user_grant_role(name, name).await?;
    }
    client.auth_enable().await?;
    Ok(())
}

/// A user who has logged in at a member.
struct User {
    client: Client,
    endpoint: String,
    token: String,
}

impl User {
    async fn log_in(endpoint: &str, name: &str) -> Outcome<User> {
        let client = Client::connect([endpoint], Some(ConnectOptions::new().with_user(name, "p"))).await?;
        let login = json!({"name": name, "password": "p"}).to_string();
        let answer: Value =
            serde_json::from_str(&http_with(endpoint, "POST", "/v3/auth/authenticate", &[], &login).body)?;
        let token = answer["token"].as_str().ok_or("no token")?.to_owned();
        Ok(User { client, endpoint: endpoint.to_owned(), token })
    }

    async fn put(&mut self, key: &str) -> Outcome<i64> {
        Ok(self.client.put(key, "", None).await?.header().ok_or("no header")?.revision())
    }

    /// The last revision that has changed any key.
    async fn revision(&mut self, readable_key: &str) -> Outcome<i64> {
        Ok(self.client.get(readable_key, None).await?.header().ok_or("no header")?.revision())
    }

    fn post(&self, body: &str) -> (u16, String) {
        let answer = http_with(&self.endpoint, "POST", "/timeline/authors", &[("token", &self.token)], body);
        (answer.status, answer.body)
    }

    fn authors(&self, changes: &[(i64, &str)]) -> Vec<String> {
        let changes: Vec<_> =
            changes.iter().map(|(revision, key)| (revision, STANDARD.encode(key))).collect();
        let (status, body) = self.post(&json!({ "changes": changes }).to_string());
        assert_eq!(status, 200, "{body}");
        let answer: Value = serde_json::from_str(&body).expect("JSON");
        let text = |author: &Value| match author {
            Value::Null => UNKNOWN.to_owned(),
            author if author == "lease_ended" => LEASE_ENDED.to_owned(),
            author => {
                let name = STANDARD.decode(author["user"].as_str().expect("a user")).expect("base64");
                String::from_utf8(name).expect("text")
            }
        };
        answer["authors"].as_array().expect("authors").iter().map(text).collect()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_learns_only_the_authors_of_keys_that_it_may_read() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), FLAGS);
    Client::connect([server.endpoint()], None).await?.put("anna/public", "", None).await?;
    enable_auth(server.endpoint()).await?;
    let mut root = User::log_in(server.endpoint(), "root").await?;
    let mut anna = User::log_in(server.endpoint(), "anna").await?;
    let mut bob = User::log_in(server.endpoint(), "bob").await?;
    assert_eq!([anna.put("anna/a").await?, bob.put("bob/a").await?], [3, 4]);
    root.client.txn(Txn::new().and_then(["bob/b", "anna/b"].map(|key| TxnOp::put(key, "", None)))).await?;
    anna.client.delete("anna/a", None).await?;

    let changes =
        [(2, "anna/public"), (3, "anna/a"), (4, "bob/a"), (5, "anna/b"), (5, "bob/b"), (6, "anna/a")];
    assert_eq!(root.authors(&changes), [UNKNOWN, "anna", "bob", "root", "root", "anna"]);
    assert_eq!(anna.authors(&changes), [UNKNOWN, "anna", UNKNOWN, "root", UNKNOWN, "anna"]);
    // Neither her own keys with bob's revision nor guesses at his keys get another answer.
    for key in ["anna/a", "anna/b", "anna/", "bob/a", "bob/none", "", "\0"] {
        let guesses = [i64::MIN, -1, 0, 1, 4, 7, i64::MAX].map(|revision| (revision, key));
        assert_eq!(anna.authors(&guesses), [UNKNOWN; 7], "{key}");
    }
    let too_many = json!({"changes": vec![(3, ""); 1001]}).to_string();
    for body in ["", "{}", r#"{"changes":[[3,"?"]]}"#, &too_many] {
        assert_eq!(anna.post(body).0, 400, "{body}");
    }

    root.client.compact(5, None).await?;
    assert_eq!(root.authors(&changes), [UNKNOWN, UNKNOWN, UNKNOWN, "root", "root", "anna"]);
    root.client.user_revoke_role("anna", "anna").await?;
    assert_eq!(anna.authors(&changes), [UNKNOWN; 6]);

    root.client.put("/oxetcd/limits/requests/bob", "0", None).await?;
    let times = || http_with(server.endpoint(), "GET", "/timeline?revisions=6", &[("token", &bob.token)], "");
    wait_until("bob is suspended", async || times().status == 429).await;
    assert_eq!(bob.post(r#"{"changes":[]}"#).0, 429);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn root_is_not_blamed_for_ended_leases_or_abandoned_locks() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), FLAGS);
    enable_auth(server.endpoint()).await?;
    let mut anna = User::log_in(server.endpoint(), "anna").await?;
    for (key, ttl) in [("anna/revoked", 600), ("anna/expired", 3)] {
        let lease = anna.client.lease_grant(ttl, None).await?.id();
        anna.client.put(key, "", Some(PutOptions::new().with_lease(lease))).await?;
        if key == "anna/revoked" {
            anna.client.lease_revoke(lease).await?;
        }
    }
    wait_until("the lease expires", async || anna.revision("anna/").await.expect("a read") == 5).await;
    let changes = [(2, "anna/revoked"), (3, "anna/revoked"), (4, "anna/expired"), (5, "anna/expired")];
    assert_eq!(anna.authors(&changes), ["anna", LEASE_ENDED, "anna", LEASE_ENDED]);

    let holder = anna.client.lease_grant(600, None).await?.id();
    let waiter = anna.client.lease_grant(600, None).await?.id();
    let held = anna.client.lock("anna/lock", Some(LockOptions::new().with_lease(holder))).await?;
    let mut client = anna.client.clone();
    tokio::select! {
        locked = client.lock("anna/lock", Some(LockOptions::new().with_lease(waiter))) => panic!("{locked:?}"),
        () = wait_until("she waits", async || anna.revision("anna/").await.expect("a read") == 7) => {}
    }
    wait_until("her key is removed", async || anna.revision("anna/").await.expect("a read") == 8).await;
    anna.client.unlock(held.key()).await?;
    let [holder, waiter] = [holder, waiter].map(|lease| format!("anna/lock/{lease:x}"));
    let changes = [(6, &*holder), (7, &*waiter), (8, &*waiter), (9, &*holder)];
    assert_eq!(anna.authors(&changes), ["anna", "anna", UNKNOWN, "anna"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn authors_survive_a_restart_but_not_a_replacement_of_the_data() -> Outcome {
    let dir = tempfile::tempdir()?;
    let [data, empty, other] = ["data", "empty", "other"].map(|name| dir.path().join(name));
    let file = data.join("member/authors");
    let server = Server::start(&data, FLAGS);
    enable_auth(server.endpoint()).await?;
    assert!(server.terminate().success());
    copy_dir(&data, &empty);
    copy_dir(&data, &other);
    // Returns the authors of the revisions 2 and 3, after `name` has written `keys`.
    let run = async |data_dir: &std::path::Path, name: &str, keys: &[&str]| -> Outcome<Vec<String>> {
        let server = Server::start(data_dir, FLAGS);
        let mut user = User::log_in(server.endpoint(), name).await?;
        for key in keys {
            user.put(key).await?;
        }
        let authors = user.authors(&[(2, "anna/a"), (3, "anna/b"), (3, "anna/c")]);
        drop(user);
        assert!(server.terminate().success());
        Ok(authors)
    };
    let copy_back = |from: &std::path::Path| {
        for name in ["member/snap", "member/wal"] {
            fs::remove_dir_all(data.join(name)).expect("removed");
            copy_dir(&from.join(name), &data.join(name));
        }
    };
    run(&data, "anna", &["anna/a", "anna/b"]).await?;
    assert_eq!(file.metadata()?.permissions().mode() & 0o777, 0o600);
    assert_eq!(run(&data, "root", &[]).await?, ["anna", "anna", UNKNOWN]);

    // The data go back in time, and another user makes the same changes.
    copy_back(&empty);
    run(&data, "root", &["anna/a", "anna/b"]).await?;
    assert_eq!(run(&data, "root", &[]).await?, ["root", "root", UNKNOWN]);

    // The data are replaced by another history with the same revisions.
    run(&other, "anna", &["anna/a", "anna/c"]).await?;
    copy_back(&other);
    assert_eq!(run(&data, "root", &[]).await?, [UNKNOWN; 3]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn after_kills_and_a_compaction_members_agree_and_a_survivor_knows_all_authors() -> Outcome {
    let mut cluster = Cluster::start_steady(3, FLAGS).await;
    let endpoints = [0, 1, 2].map(|index| cluster.member(index).client.to_string());
    let survivor = cluster.leader().await;
    let others = cluster.others(&[survivor]);
    enable_auth(&endpoints[survivor]).await?;
    let mut written = Vec::new();
    for victim in [Some(others[0]), Some(others[1]), Some(others[0]), None] {
        for _ in 0..2 {
            for (name, key) in [("anna", "anna/a"), ("bob", "bob/a"), ("root", "anna/a")] {
                let mut user = User::log_in(&endpoints[survivor], name).await?;
                for _ in 0..5 {
                    written.push((user.put(key).await?, key, name));
                }
            }
            let Some(victim) = victim else { break };
            if cluster.member(victim).can_answer() {
                cluster.kill(victim);
            } else {
                cluster.restart(victim).await;
            }
        }
    }
    let compacted = written[20].0;
    User::log_in(&endpoints[survivor], "root").await?.client.compact(compacted, None).await?;

    let changes: Vec<_> = written.iter().map(|(revision, key, _)| (*revision, *key)).collect();
    for (index, endpoint) in endpoints.iter().enumerate() {
        let authors = User::log_in(endpoint, "root").await?.authors(&changes);
        for (position, ((revision, _, name), told)) in written.iter().zip(authors).enumerate() {
            let has_run_since = index == survivor || position >= written.len() - 15;
            let expected = if *revision < compacted { UNKNOWN } else { name };
            assert!(
                told == expected || told == UNKNOWN && !has_run_since,
                "member {index}: {told} for {revision}"
            );
        }
    }
    Ok(())
}
