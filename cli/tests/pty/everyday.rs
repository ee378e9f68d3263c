//! The everyday commands of v3 and v2, once each. These tests stay in the quick tier, as do those of `lock`
//! and `elect` in [`super::coordination`] and of `txn` and `watch` in [`super::typed`].

use super::{
    deadline::OutputInTime as _,
    server::{ETCDCTL, PATIENCE},
};
use oxetcd_testkit::{
    Member, free_address,
    http::{Streamed, http_with},
    initial_cluster, poll, server_program,
};
use serde_json::Value;
use std::{fs, path::Path, process::Command, time::Duration};

const ETCDUTL: &str = env!("CARGO_BIN_EXE_etcdutl");

fn start(dir: &Path, flags: &[&str]) -> Member {
    Member::new(server_program(), "one", dir).with_flags(flags).start_alone().unwrap()
}

/// The standard output of a success, or the standard error of a failure.
fn outcome(command: &mut Command) -> Result<String, String> {
    let output = command.output_in_time().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
}

fn etcdctl(member: &Member, words: &str) -> Command {
    let mut command = Command::new(ETCDCTL);
    command.args(["--command-timeout=100s", "--dial-timeout=100s", "--endpoints", &member.url()]);
    command.args(words.split(' ')).current_dir(member.data_dir.parent().unwrap());
    command
}

#[track_caller]
fn ctl(member: &Member, words: &str) -> String {
    outcome(&mut etcdctl(member, words)).unwrap()
}

#[track_caller]
fn prints(member: &Member, words: &str, part: &str) {
    let output = ctl(member, words);
    assert!(output.contains(part), "{words}: {output}");
}

#[track_caller]
fn fails(member: &Member, words: &str, cause: &str) {
    let error = outcome(&mut etcdctl(member, words)).unwrap_err();
    assert!(error.contains(cause), "{words}: {error}");
}

fn id_of(member: &Member) -> String {
    ctl(member, "endpoint status").split(", ").nth(1).unwrap().to_owned()
}

#[test]
fn keys_keep_their_versions_across_a_restart_until_compacted() {
    let dir = tempfile::tempdir().unwrap();
    let mut member = start(dir.path(), &[]);
    for words in ["put /message Hello", "put /message Bye", "put /mess 1", "put /messy 2"] {
        assert_eq!(ctl(&member, words), "OK\n");
    }
    assert_eq!(ctl(&member, "get /mess --prefix"), "/mess\n1\n/message\nBye\n/messy\n2\n");
    assert_eq!(ctl(&member, "del /message"), "1\n");
    assert_eq!(ctl(&member, "del /mess --prefix"), "2\n");
    member.stop();
    member.spawn().and_then(|()| member.wait_until_serving()).unwrap();
    assert_eq!(ctl(&member, "get /message --rev=2"), "/message\nHello\n");
    assert_eq!(ctl(&member, "compact 3"), "compacted revision 3\n");
    fails(&member, "get /message --rev=2", "has been compacted");
    assert_eq!(ctl(&member, "get /message --rev=3"), "/message\nBye\n");
}

#[test]
fn a_key_goes_with_its_lease() {
    let dir = tempfile::tempdir().unwrap();
    let member = start(dir.path(), &[]);
    let granted = ctl(&member, "lease grant 600");
    let id = granted.strip_prefix("lease ").unwrap().strip_suffix(" granted with TTL(600s)\n").unwrap();
    ctl(&member, &format!("put --lease={id} foo bar"));
    assert_eq!(ctl(&member, "get foo"), "foo\nbar\n");
    ctl(&member, &format!("lease revoke {id}"));
    assert_eq!(ctl(&member, "get foo"), "");
}

#[test]
fn a_member_starts_by_its_file_and_describes_itself() {
    let dir = tempfile::tempdir().unwrap();
    let member = Member::new(server_program(), "filed", dir.path());
    let file = dir.path().join("conf.yml");
    let lines: Vec<_> = member.args().iter().map(|flag| flag[2..].replacen('=', ": ", 1)).collect();
    fs::write(&file, lines.join("\n")).unwrap();
    // The file overrides all flags.
    let flags = ["--name=flagged".to_owned(), format!("--config-file={}", file.display())];
    let member = member.with_flags(flags).start_alone().unwrap();
    let listed =
        format!("{}, started, filed, {}, {}, false\n", id_of(&member), member.peer_url(), member.url());
    assert_eq!(ctl(&member, "member list"), listed);
    prints(&member, "cluster-health", "cluster is healthy\n");
    prints(&member, "version", "\nAPI version: 3.");
}

#[test]
fn a_full_member_raises_an_alarm_and_its_snapshot_restores() {
    let dir = tempfile::tempdir().unwrap();
    let member = start(dir.path(), &["--quota-backend-bytes=1800000"]);
    let file = dir.path().join("value");
    let put = |bytes| {
        fs::write(&file, "v".repeat(bytes)).unwrap();
        outcome(etcdctl(&member, "put large").stdin(fs::File::open(&file).unwrap()))
    };
    assert!(put(1_600_000).unwrap_err().contains("request is too large"));
    put(1_000_000).unwrap();
    prints(&member, "defrag", "Finished defragmenting");
    assert!(put(1_000_000).unwrap_err().contains("database space exceeded"));
    prints(&member, "alarm list", "alarm:NOSPACE");
    prints(&member, "alarm disarm", "alarm:NOSPACE");
    assert_eq!(ctl(&member, "alarm list"), "");

    prints(&member, "snapshot save s.db", "Snapshot saved at s.db\n");
    let restore = ["snapshot", "restore", "s.db", "--data-dir=restored"];
    outcome(Command::new(ETCDUTL).args(restore).current_dir(&dir)).unwrap();
    let restored = Member::new(server_program(), "restored", dir.path()).start_alone().unwrap();
    assert_eq!(ctl(&restored, "get large --print-value-only").len(), 1_000_001);
}

#[test]
fn a_new_member_replaces_the_first() {
    let dir = tempfile::tempdir().unwrap();
    let flags = ["--strict-reconfig-check=false"];
    let one = start(dir.path(), &flags);
    let mut two = Member::new(server_program(), "two", dir.path()).with_flags(flags);
    let added = ctl(&one, &format!("member add two --learner --peer-urls=http://{}", free_address()));
    let id = added.split_whitespace().nth(1).unwrap();
    prints(&one, &format!("member update {id} --peer-urls={}", two.peer_url()), " updated in cluster ");
    two.initial = (initial_cluster([&one, &two]), "existing");
    two.spawn().unwrap();
    let promote = || {
        let promoted = outcome(&mut etcdctl(&one, &format!("member promote {id}")));
        promoted.inspect_err(|error| assert!(error.contains("in sync with leader"), "{error}"))
    };
    two.wait_until_serving().unwrap();
    poll::retry(PATIENCE, Duration::from_millis(50), promote).unwrap();
    // A linearizable read, after which it knows of its promotion.
    two.wait_until_serving().unwrap();
    prints(&one, &format!("move-leader {id}"), "Leadership transferred");
    prints(&two, &format!("member remove {}", id_of(&one)), " removed from cluster ");
    assert_eq!(
        ctl(&two, "member list"),
        format!("{id}, started, two, {}, {}, false\n", two.peer_url(), two.url())
    );
}

#[test]
fn a_user_may_do_what_its_role_allows() {
    let dir = tempfile::tempdir().unwrap();
    let member = start(dir.path(), &["--bcrypt-cost=4"]);
    for (words, output) in [
        ("user add root:secret", "User root created"),
        ("user add app:secret", "User app created"),
        ("role add writer", "Role writer created"),
        ("role grant-permission writer write /app/ --prefix", "Role writer updated"),
        ("user grant-role app writer", "Role writer is granted to user app"),
        ("auth enable", "Authentication Enabled"),
        ("--user=app:secret put /app/key 1", "OK"),
    ] {
        prints(&member, words, output);
    }
    fails(&member, "--user=app:secret put /other 1", "permission denied");
    fails(&member, "put /app/key 1", "user name is empty");
}

#[test]
fn v2_keys_are_watched_and_changed_on_conditions() {
    let dir = tempfile::tempdir().unwrap();
    let member = start(dir.path(), &[]);
    let call = |method, path: &str, body| {
        let form = [("Content-Type", "application/x-www-form-urlencoded")];
        let answer = http_with(&member.client.to_string(), method, &format!("/v2/{path}"), &form, body);
        (answer.status, serde_json::from_str::<Value>(&answer.body).unwrap())
    };
    assert_eq!(call("GET", "stats/self", "").1["state"], "StateLeader");
    assert_eq!(call("GET", "stats/leader", "").1["leader"], id_of(&member));

    assert_eq!(call("PUT", "keys/foo?prevExist=false", "value=one").0, 201);
    let mut watch =
        Streamed::open(member.client, ("GET", "/v2/keys/foo?wait=true"), &[], "", PATIENCE).unwrap();
    let (_, change) = call("PUT", "keys/foo", "value=two");
    assert_eq!(change["prevNode"]["value"], "one");
    assert_eq!(serde_json::from_str::<Value>(&watch.line().unwrap()).unwrap(), change);

    let refusal = |(status, body): (u16, Value)| (status, body["errorCode"].as_u64());
    assert_eq!(refusal(call("PUT", "keys/foo?prevExist=false", "value=three")), (412, Some(105)));
    for (method, body, action) in
        [("PUT", "value=three", "compareAndSwap"), ("DELETE", "", "compareAndDelete")]
    {
        for (condition, field) in [("prevValue", "value"), ("prevIndex", "modifiedIndex")] {
            let right = call("PUT", "keys/foo", "value=2").1["node"][field].to_string().replace('"', "");
            assert_eq!(refusal(call(method, &format!("keys/foo?{condition}=999"), body)), (412, Some(101)));
            assert_eq!(call(method, &format!("keys/foo?{condition}={right}"), body).1["action"], action);
        }
    }
}
