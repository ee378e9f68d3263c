//! Snapshots into and out of PostgreSQL.
//!
//! covers: etcdutl snapshot restore --datastore-endpoint --datastore-password-file
//! covers: etcdctl snapshot restore --datastore-endpoint --datastore-password-file

use super::{deadline::OutputInTime as _, server::Server};
use oxetcd_testkit::Postgres;
use std::process::Command;

/// Whether the restore succeeds, and its messages.
fn restore(snapshot: &str, url: &str, flags: &[&str]) -> (bool, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_etcdutl"));
    command.args(["snapshot", "restore", snapshot, "--datastore-endpoint", url]).args(flags);
    let output = command.output_in_time().expect("etcdutl starts");
    let messages = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(!messages.contains(Postgres::PASSWORD), "{messages}");
    (output.status.success(), messages)
}

#[track_caller]
fn assert_refused((is_done, messages): (bool, String), cause: &str) {
    assert!(!is_done && messages.contains(cause), "{messages}");
}

fn ctl(server: &Server, args: &[&str]) -> String {
    let output = server.ctl(args);
    assert_eq!(output.0, Some(0), "{args:?}: {output:?}");
    output.1
}

/// The hash and its revision, without the endpoint.
fn hash(server: &Server) -> String {
    ctl(server, &["endpoint", "hashkv"]).split_once(", ").expect("an endpoint and its hash").1.to_owned()
}

#[test]
#[ignore = "full tier"]
fn a_snapshot_moves_to_a_database_and_overwrites_nothing() {
    let Some(postgres) = Postgres::any() else { return };
    let dir = tempfile::tempdir().unwrap();
    let snapshot = dir.path().join("backup.db").display().to_string();
    let raft = Server::start_with("http", &[]);
    for args in [["put", "a", "1"], ["put", "b", "2"], ["put", "a", "3"], ["del", "b", "c"]] {
        ctl(&raft, &args);
    }
    ctl(&raft, &["snapshot", "save", &snapshot]);

    let url = postgres.url();
    let schema = Postgres::schema_of(&url);
    assert_refused(restore(&snapshot, &url, &["--data-dir=x"]), "--data-dir cannot be used");
    assert_refused(restore(&snapshot, "", &[]), "needs a URL");
    let without_password = url.replace(&format!(":{}", Postgres::PASSWORD), "");
    assert_refused(
        restore(&snapshot, &without_password, &["--datastore-password-file=/no/file"]),
        "/no/file",
    );
    let damaged = dir.path().join("damaged.db").display().to_string();
    let mut bytes = std::fs::read(&snapshot).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    std::fs::write(&damaged, bytes).unwrap();
    assert_refused(restore(&damaged, &url, &[]), "sha256");
    assert_eq!(postgres.sql(&format!("SELECT to_regnamespace('{schema}') IS NULL")), "t");

    let bump = ["--bump-revision=1000", "--mark-compacted"];
    assert!(restore(&snapshot, &url, &bump).0);
    // As if it had been interrupted before its last transaction.
    postgres.sql(&format!(
        "DELETE FROM {schema}.state; UPDATE {schema}.progress SET restore = 7, flushed_revision = 0"
    ));
    assert!(restore(&snapshot, &url, &["--bump-revision=0"]).0);
    assert_refused(restore(&snapshot, &url, &bump), "already");
    assert_eq!(postgres.sql(&format!("SELECT count(*) FROM {schema}.records")), "4");
    assert_eq!(postgres.sql(&format!("SELECT count(*) FROM {schema}.state WHERE bucket = 'members'")), "0");

    let member = Server::start_with("http", &["--datastore-endpoint", &url]);
    assert_eq!(ctl(&member, &["get", "b", "--rev=3"]), "b\n2\n");
    assert_eq!(hash(&member), hash(&raft));
    assert_eq!(ctl(&member, &["member", "list"]).lines().count(), 1);

    let url = postgres.url();
    assert!(restore(&snapshot, &url, &bump).0);
    let member = Server::start_with("http", &["--datastore-endpoint", &url]);
    assert!(ctl(&member, &["get", "a", "-w", "json"]).contains("\"revision\":1005"));
    assert_ne!(member.ctl(&["get", "a", "--rev=1004"]).0, Some(0));
}

#[test]
#[ignore = "full tier"]
fn documented_kine_migration_keeps_keys_and_forces_relist() {
    let Some(postgres) = Postgres::start() else { return };
    let dir = tempfile::tempdir().unwrap();
    let [export, snapshot] =
        ["kine.jsonl", "kine.db"].map(|name| dir.path().join(name).display().to_string());
    postgres.sql(
        r#"CREATE TABLE kine (id bigserial PRIMARY KEY, name text COLLATE "C", created integer, deleted integer,
            create_revision bigint, prev_revision bigint, lease integer, value bytea, old_value bytea);
        INSERT INTO kine (id, name, deleted, lease, value) VALUES
            (1, 'compact_rev_key', 0, 0, ''), (2, '/changed', 0, 0, 'old'), (3, '/deleted', 0, 0, 'v'), (4, 'gap-4', 1, 0, NULL),
            (5, '/deleted', 1, 0, 'v'), (6, '/empty "ä"', 0, 0, NULL), (7, '/event', 0, 3600, 'e'),
            (8, '/binary', 0, 0, decode(repeat('00ff0a', 100), 'hex')), (5000000000, '/changed', 0, 0, 'new')"#,
    );

    let manual =
        std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/postgres.md")).unwrap();
    let section = manual.split_once("## From kine").expect("the section").1;
    let query = section.split("```").nth(1).and_then(|block| block.strip_prefix("sql")).expect("its query");
    std::fs::write(&export, postgres.sql(query)).unwrap();
    let temporary = Server::start_with("http", &[]);
    ctl(&temporary, &["import", &export]);
    ctl(&temporary, &["snapshot", "save", &snapshot]);
    let url = postgres.url();
    assert!(restore(&snapshot, &url, &[]).0);

    let member = Server::start_with("http", &["--datastore-endpoint", &url]);
    let keys = ctl(&member, &["get", "", "--prefix", "--keys-only"]);
    assert_eq!(
        keys.split_terminator("\n\n").collect::<Vec<_>>(),
        ["/binary", "/changed", "/empty \"ä\"", "/event"]
    );
    assert_eq!(ctl(&member, &["get", "/changed"]), "/changed\nnew\n");
    assert!(ctl(&member, &["get", "/binary", "-w", "json"]).contains(&format!("\"{}\"", "AP8K".repeat(100))));
    let lease = ctl(&member, &["lease", "timetolive", "e10", "--keys"]);
    assert!(lease.contains("TTL(3600s)") && lease.contains("/event"), "{lease}");
    let (_, _, error) = member.ctl(&["get", "/changed", "--rev=5000000000"]);
    assert!(error.contains("compacted"), "{error}");
}
