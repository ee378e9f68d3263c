//! `rollback` and `import --prune`: the prefix comes to equal its source, and no other client's write is lost.
//!
//! covers: etcdctl rollback --all --dry-run --exit-code --fingerprint --if-unchanged-since --to-rev --to-time --yes
//! covers: etcdctl import --exit-code --if-unchanged-since --prune --yes

use super::{
    deadline::OutputInTime as _,
    server::ETCDCTL,
    store::{Keys, Store, line},
    terminal::Terminal,
};
use oxetcd_api::etcdserverpb::{DeleteRangeRequest, PutRequest};
use oxetcd_testkit::{http::http, relay::Relay};
use proptest::{
    prelude::*,
    test_runner::{Config, RngSeed, TestRunner},
};
use serde_json::{Value, json};
use std::{cell::Cell, collections::BTreeMap, fs, ops::Range, process::Command};

/// Replaces the directory `config` by one with a file for each of `numbers`.
fn write_files(store: &Store, numbers: Range<usize>, content: &str) {
    let root = store.server.dir.path().join("config");
    let _ = fs::remove_dir_all(&root);
    for number in numbers {
        let dir = root.join(format!("service-{}", number % 7));
        fs::create_dir_all(&dir).expect("a directory");
        fs::write(dir.join(format!("{number}.conf")), format!("{content} {number}\r\n")).expect("a file");
    }
}

/// The arguments of the command that `output` gives after `label`, without the connection's flags.
fn printed_command<'a>(output: &'a str, label: &str) -> &'a str {
    let (_, command) = output.split_once(&format!("{label}: etcdctl ")).unwrap_or_else(|| panic!("{output}"));
    let (command, _) = command.split_once(" --endpoints ").expect("the endpoints are repeated");
    command.strip_suffix(" --command-timeout 1m40s").expect("the timeout is repeated")
}

#[test]
#[ignore = "full tier"]
fn a_directory_is_deployed_reviewed_and_rolled_back_by_time() {
    const DEPLOY: &str = "import config --dest-prefix /config/ --overwrite --prune";
    let store = Store::start(&[]);
    store.put("/config-prod/a", "untouched");
    write_files(&store, 0..300, "good");
    store.ok_in_parts(DEPLOY);
    let good = store.keys("/config/");
    assert_eq!((good.len(), &good[&b"service-1/8.conf"[..]][..]), (300, &b"good 8\r\n"[..]));
    store.exits(&format!("{DEPLOY} --dry-run --exit-code"), 0);
    let (revision, time) = store.mark();

    write_files(&store, 100..450, "bad");
    let (review, _) = store.exits(&format!("{DEPLOY} --dry-run --exit-code"), 1);
    assert!(review.contains("\n- /config/service-1/8.conf = \"good 8\\r\\n\"\n"), "{review}");
    assert!(review.ends_with(&format!(
        "--if-unchanged-since {revision}\nDry run: 150 to create, 200 to replace, 100 to delete, 0 unchanged\n"
    )));
    store.ok_in_parts(&format!("{DEPLOY} --if-unchanged-since {revision}"));
    let bad = store.keys("/config/");
    assert_eq!(bad.len(), 350);

    let (shown, notices) = store.exits(&format!("rollback /config/ --to-time {time}"), 0);
    assert_eq!(store.keys("/config/"), good);
    assert_eq!(printed_command(&notices, "To resume it"), format!("rollback /config/ --to-rev {revision}"));
    store.ok_in_parts(printed_command(&shown, "To undo it"));
    assert_eq!(store.keys("/config/"), bad);
    assert_eq!(store.keys("/config-prod/").len(), 1);
}

#[test]
#[ignore = "full tier"]
fn a_rollback_gives_the_unleased_keys_of_any_retained_revision_and_is_idempotent() {
    /// Each key's value, and whether it has a lease.
    type Model = BTreeMap<Vec<u8>, (Vec<u8>, bool)>;
    // The limit makes some plans take several transactions.
    let store = Store::start(&["--max-txn-ops=2"]);
    let lease = store.grant();
    let case = Cell::new(0);
    // A write is a key, a value or else a deletion, and whether it attaches the lease.
    let write = ("[ab]/?|\\.a", prop::option::weighted(0.7, "[01]?"), prop::bool::weighted(0.15));
    let config =
        Config { cases: 6, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Config::default() };
    let outcome = TestRunner::new(config).run(&prop::collection::vec(write, 8..14), |writes| {
        let prefix = format!("/{}/", case.replace(case.get() + 1));
        let mut model = Model::new();
        let mut states = BTreeMap::from([(store.put("other", ""), model.clone())]);
        for (name, value, is_leased) in writes {
            let key = format!("{prefix}{name}");
            model.remove(name.as_bytes());
            let revision = match value {
                Some(value) => {
                    model.insert(name.into(), (value.clone().into(), is_leased));
                    store.write(PutRequest::new(key, value).with_lease(if is_leased { lease } else { 0 }))
                }
                None => store.write(DeleteRangeRequest::key(key)),
            };
            states.insert(revision, model.clone());
        }
        let compacted = *states.keys().nth(states.len() / 4).expect("a revision");
        store.ok(&format!("compaction {compacted}"));
        for (revision, mut expected) in states.split_off(&compacted) {
            if model.is_empty() && expected.is_empty() {
                store.fails(&format!("rollback {prefix} --to-rev {revision}"), 1, "there is no key");
                continue;
            }
            // A key that is or was leased stays as it is.
            let is_leased =
                |key: &Vec<u8>| [&model, &expected].iter().any(|keys| keys.get(key).is_some_and(|key| key.1));
            let skipped: Vec<_> =
                model.keys().chain(expected.keys()).filter(|key| is_leased(key)).cloned().collect();
            expected.retain(|key, _| !skipped.contains(key));
            expected.extend(model.clone().into_iter().filter(|(key, _)| skipped.contains(key)));
            model = expected;

            let rollback = format!("rollback {prefix} --to-rev {revision} --yes");
            let (shown, _) = store.exits(&rollback, 0);
            let values: Keys = model.iter().map(|(key, (value, _))| (key.clone(), value.clone())).collect();
            prop_assert_eq!(store.keys(&prefix), values);
            prop_assert_eq!(shown.contains("skipped: leased"), !skipped.is_empty());
            let applied = store.revision();
            // If the rollback has emptied the prefix, no key matches now or then.
            if !model.is_empty() {
                store.ok(&rollback);
            }
            prop_assert_eq!(store.revision(), applied);
        }
        Ok(())
    });
    outcome.expect("the model agrees");
}

/// Runs `etcdctl LINE`, which must report a conflict, and returns its error. Another client sends `request` to
/// the gateway's `method` when the plan has been made. The plan's check is the first entry in the log after that.
fn interfere(store: &Store, line: &str, method: &'static str, request: Value) -> String {
    let endpoint = store.server.endpoint().to_owned();
    let log_index = |endpoint: &str| {
        let status: Value =
            serde_json::from_str(&http(endpoint, "POST", "/v3/maintenance/status", "{}").body).expect("JSON");
        status["raftAppliedIndex"].clone()
    };
    let before = log_index(&endpoint);
    let relay = Relay::start_on_thread(move |connection| {
        let (endpoint, before, mut request) = (endpoint.clone(), before.clone(), Some(request.to_string()));
        async move {
            let (mut requests, mut responses) = connection.dial().await.expect("the member listens");
            let forward_responses = async {
                while let Ok(bytes @ 1..) = responses.from.peek(&mut [0; 4096]).await {
                    if let Some(request) = request.take_if(|_| log_index(&endpoint) != before) {
                        assert_eq!(http(&endpoint, "POST", method, &request).status, 200);
                    }
                    responses.forward_up_to(bytes as u64).await;
                }
            };
            tokio::select! { () = requests.forward() => {}, () = forward_responses => {} }
        }
    });
    relay.set_target(store.server.endpoint());
    let mut command = Command::new(ETCDCTL);
    command
        .args(["--command-timeout=100s", "--endpoints", &relay.address().to_string()])
        .args(line.split(' '));
    let output = command.current_dir(store.server.dir.path()).output_in_time().expect("it starts");
    let problem = String::from_utf8(output.stderr).expect("text");
    assert!(output.status.code() == Some(1) && problem.contains("Error: conflict: "), "{problem}");
    problem
}

#[test]
fn a_concurrent_writer_causes_a_conflict_and_is_never_overwritten() {
    /// The keys `/c/a`, `/c/d` and `/c/n`, and the value `theirs`.
    const BASE64: [&str; 4] = ["L2MvYQ==", "L2MvZA==", "L2Mvbg==", "dGhlaXJz"];
    let [first, last, new, theirs] = BASE64;
    let store = Store::start(&["--max-txn-ops=3"]);
    let put_all =
        |names: &str, value| names.split(' ').map(|name| store.put(format!("/c/{name}"), value)).last();
    let values =
        || String::from_utf8(store.keys("/c/").into_values().collect::<Vec<_>>().join(&b' ')).expect("text");
    let rollback = format!("rollback /c/ --to-rev {}", put_all("a b c d", "old").expect("a revision"));

    put_all("c d", "new");
    let problem = interfere(&store, &rollback, "/v3/kv/put", json!({"key": last, "value": theirs}));
    assert!(problem.ends_with("changed 1 key:\n  /c/d\nNothing was changed.\n"), "{problem}");
    assert_eq!(values(), "old old new theirs");

    put_all("a b c d", "new");
    let problem = interfere(&store, &rollback, "/v3/kv/put", json!({"key": last, "value": theirs}));
    assert!(problem.contains("stopped after 2 of 4 changes"), "{problem}");
    assert_eq!(values(), "old old new theirs");
    let before = store.revision();
    store.ok(printed_command(&problem, "To resume it"));
    assert_eq!((values().as_str(), store.revision()), ("old old old old", before + 1));

    // No step of the plan guards these keys.
    for (method, request, key, after) in [
        ("/v3/kv/deleterange", json!({"key": first}), "/c/a", "old old old"),
        ("/v3/kv/put", json!({"key": new, "value": theirs}), "/c/n", "old old old old theirs"),
    ] {
        put_all("b", "new");
        let problem = interfere(&store, &rollback, method, request);
        assert!(problem.contains(&format!("1 key:\n  {key}\nThe plan was applied")), "{problem}");
        assert_eq!(values(), after);
    }
}

#[test]
fn if_unchanged_since_notices_writes_and_deletions_but_not_leased_keys() {
    let store = Store::start(&[]);
    store.file(line("/c/z", "1") + &line("/c/a", "1"));
    let import = |revision| format!("import f --prefix /c/ --overwrite --if-unchanged-since {revision}");
    let empty = store.revision();
    let reviewed = store.put("/c/b", "");
    store.fails(&import(empty), 1, "changed since revision 1, in 1 key:\n  /c/b");
    let deleted = store.write(DeleteRangeRequest::key("/c/b"));
    store.fails(&import(reviewed), 1, "/c/b");
    store.fails(&format!("{} --dry-run --exit-code", import(reviewed)), 2, "/c/b");
    store.fails(&format!("rollback /c/ --to-rev {reviewed} --if-unchanged-since {reviewed}"), 1, "/c/b");
    store.fails(&import(99), 1, "future revision");
    store.fails("import f --if-unchanged-since 1", 128, "need a prefix");
    store.put("/elsewhere", "");
    store.write(PutRequest::new("/c/leader", "").with_lease(store.grant()));
    store.ok(&import(deleted));
    store.ok(&format!("compaction {}", store.revision()));
    store.fails(&import(deleted), 1, "compacted");
}

#[test]
fn pruning_needs_a_separator_and_spares_leased_keys_and_limits() {
    let store = Store::start(&[]);
    store.put("/oxetcd/limits/a", "1");
    store.put("/b", "");
    store.put("/m", "old");
    store.write(PutRequest::new("/leader", "").with_lease(store.grant()));
    // The file is not in the order of the keys.
    store.file(line("/m", "new") + &line("/a", ""));
    store.fails("import f --overwrite --prune", 128, "need a prefix");
    store.fails("import f --overwrite --prune --prefix /m", 128, "ends in a separator");
    store.fails("import f --prune --prefix / --exit-code", 128, "needs --dry-run");
    let plan: Value =
        serde_json::from_str(&store.ok("import f --overwrite --prune --prefix / -w json")).expect("JSON");
    let keys = [("/m", "replace"), ("/a", "create"), ("/b", "delete"), ("/leader", "skip")];
    assert_eq!(plan["keys"], json!(keys.map(|(key, action)| json!({"key": key, "action": action}))));
    assert_eq!((&plan["revision"], store.revision()), (&json!(5), 6));

    let (exported, warning) = store.exits("export /", 0);
    assert!(!exported.contains("limits") && warning.contains("limits are left out"), "{exported}{warning}");
    assert!(store.ok("export /oxetcd/limits/").contains("/oxetcd/limits/a"));
    store.put("/oxetcd/limits/a", "2");
    store.ok("rollback / --to-rev 5");
    assert_eq!(store.keys("/oxetcd/limits/")[&b"a"[..]], b"2");
    store.ok("rollback /oxetcd/limits/ --to-rev 5");
    assert_eq!(store.keys("/oxetcd/limits/")[&b"a"[..]], b"1");
}

#[test]
fn emptying_a_prefix_needs_confirmation() {
    let store = Store::start(&[]);
    store.put("/c/a", "");
    fs::create_dir(store.server.dir.path().join("empty")).expect("a directory");
    store.fails(
        "import empty --dest-prefix /c/ --prune",
        1,
        "would empty \"/c/\" by deleting 1 key; confirm it with --yes",
    );
    store.exits("rollback /c/ --to-rev 1 --dry-run --exit-code", 1);
    for (answer, left) in [("", 1), ("y", 0)] {
        let mut terminal = Terminal::open(&store.server, &["rollback", "/c/", "--to-rev=1"]);
        terminal.expect("Continue? [y/N] ");
        terminal.type_line(answer);
        terminal.expect(if left == 1 { "not confirmed" } else { "1 deleted" });
        assert_eq!(store.keys("/c/").len(), left);
    }
    store.put("/c/a", "");
    store.ok("import empty --dest-prefix /c/ --prune --yes");
    assert!(store.keys("/c/").is_empty());
}

#[test]
fn a_rollback_covers_one_key_or_all_keys_and_fails_if_none_matches() {
    let store = Store::start(&[]);
    store.put("/r/10", "good");
    store.put("plain", "good");
    let good = store.put("/r/1", "good");
    for key in ["/r/1", "/r/10", "/r/1/new", "-dash"] {
        store.put(key, "bad");
    }
    store.write(PutRequest::new("/r/leader", "").with_lease(store.grant()));
    let rollback = |argument: &str| format!("rollback --to-rev {good} {argument}");
    let value = |key| store.keys(key).remove(&b""[..]).map(|value| String::from_utf8(value).expect("text"));

    let shown = store.ok(&rollback("/r/1"));
    assert_eq!(["/r/1", "/r/10", "/r/1/new"].map(|key| value(key).expect("a key")), ["good", "bad", "bad"]);
    store.ok(printed_command(&shown, "To undo it"));
    assert_eq!(value("/r/1").as_deref(), Some("bad"));
    let shown = store.ok(&rollback("-- -dash"));
    assert!(value("-dash").is_none() && shown.contains(" -- -dash\n"), "{shown}");

    store.fails(&rollback("/r"), 1, "name the prefix \"/r/\"");
    store.fails(&rollback("/typo"), 1, &format!("there is no key \"/typo\", now or at revision {good}\n"));
    store.fails(&rollback("/typo/"), 1, "there is no key in \"/typo/\"");
    store.fails(&rollback("/r/leader"), 1, "has a lease");
    store.fails(&rollback(""), 128, "--all");
    store.fails(&rollback("--all /r/"), 128, "or --all");
    store.fails(&rollback("/r/1 --if-unchanged-since 1 --fingerprint 0"), 1, "conflict");

    store.write(DeleteRangeRequest::prefix(""));
    let shown = store.ok(&rollback("--all"));
    assert_eq!(store.keys("").into_values().collect::<Vec<_>>(), [b"good"; 3]);
    assert!(shown.contains("etcdctl rollback --all --to-rev") && shown.contains(" --yes\n"), "{shown}");
}
