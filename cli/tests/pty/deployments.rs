//! Deployments beside each other, beside limits, and beside a member that fails.
//!
//! covers: etcdctl import --fingerprint

use super::{
    deadline::OutputInTime as _,
    server::ETCDCTL,
    store::{Store, line},
};
use oxetcd_api::etcdserverpb::{DeleteRangeRequest, PutRequest};
use oxetcd_testkit::{http::http, relay::Relay};
use serde_json::{Value, json};
use std::{
    fs,
    ops::Range,
    process::{Command, Output},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
};

const DEPLOY: &str = "import f --prefix /c/ --overwrite --prune";

/// The arguments of the command that a dry run of `line` prints, without the connection's flags.
fn reviewed(store: &Store, line: &str) -> String {
    let shown = store.ok(&format!("{line} --dry-run"));
    let command =
        shown.lines().find_map(|line| line.strip_prefix("To apply it only to this state: etcdctl "));
    let connection = format!(" --command-timeout 1m40s --endpoints {}", store.server.endpoint());
    command.unwrap_or_else(|| panic!("{shown}")).replace(&connection, "")
}

fn etcdctl(store: &Store, endpoints: &str, line: &str) -> Command {
    let mut command = Command::new(ETCDCTL);
    command.args(["--endpoints", endpoints]).args(line.split(' ')).current_dir(store.server.dir.path());
    command
}

fn contains(bytes: &[u8], text: &str) -> bool {
    bytes.windows(text.len()).any(|window| window == text.as_bytes())
}

/// Runs the guarded command `line` on the prefix `/c/`, and calls `interfere` after its last check, each time just
/// before its transaction arrives. Only that request has both `key` and the end of the prefix.
fn run_with_interference(
    store: &Store,
    line: &str,
    key: &'static str,
    interfere: impl Fn() + Send + Sync + 'static,
) -> Output {
    let interfere = Arc::new(interfere);
    let relay = Relay::start_on_thread(move |connection| {
        let interfere = interfere.clone();
        async move {
            let (mut requests, mut responses) = connection.dial().await.expect("the member listens");
            let forward_requests = async {
                let mut buffer = [0; 8192];
                while let Ok(bytes @ 1..) = requests.from.peek(&mut buffer).await {
                    if contains(&buffer[..bytes], key) && contains(&buffer[..bytes], "/c0") {
                        interfere();
                    }
                    requests.forward_up_to(bytes as u64).await;
                }
            };
            tokio::select! { () = forward_requests => {}, () = responses.forward() => {} }
        }
    });
    relay.set_target(store.server.endpoint());
    let line = format!("{line} --command-timeout=100s");
    etcdctl(store, &relay.address().to_string(), &line).output_in_time().expect("it starts")
}

/// A file with the keys `/c/NAME`, from words of the form `NAME=VALUE`.
fn file_of(words: &str) -> String {
    let pairs = words.split(' ').filter_map(|word| word.split_once('='));
    pairs.map(|(name, value)| line(format!("/c/{name}"), value)).collect()
}

fn state(store: &Store) -> String {
    let word =
        |(name, value): (Vec<u8>, Vec<u8>)| format!("{}={}", name.escape_ascii(), value.escape_ascii());
    store.keys("/c/").into_iter().map(word).collect::<Vec<_>>().join(" ")
}

/// Reviews the sources `winner` and `loser`. The winner is applied just before the first of the loser's transactions
/// for which `is_due` returns true. The loser, whose plan has `key`, must then fail and write nothing.
fn race(
    store: &Store,
    winner: &str,
    loser: &str,
    key: &'static str,
    is_due: impl Fn() -> bool + Send + Sync + 'static,
) {
    fs::write(store.server.dir.path().join("w"), file_of(winner)).expect("a file");
    let source = if winner.is_empty() { "empty --dest-prefix" } else { "w --prefix" };
    let winning = reviewed(store, &format!("import {source} /c/ --overwrite --prune"));
    let winning = std::sync::Mutex::new(Some(store.command(&winning)));
    store.file(file_of(loser));
    let output = run_with_interference(store, &reviewed(store, DEPLOY), key, move || {
        if is_due()
            && let Some(mut command) = winning.lock().expect("no panic").take()
        {
            command.output_in_time().expect("it starts");
        }
    });
    let problem = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.code() == Some(1) && problem.starts_with("Error: conflict: "),
        "{loser}: {problem}"
    );
    assert!(problem.ends_with("Nothing was changed.\n"), "{problem}");
}

#[test]
#[ignore = "full tier"]
fn of_two_guarded_deployments_only_one_writes() {
    let store = Store::start(&["--max-txn-ops=4"]);
    fs::create_dir(store.server.dir.path().join("empty")).expect("a directory");
    // The state that both have reviewed, the winner's source, the loser's source, and a key in the loser's plan.
    for (before, winner, loser, key) in [
        ("a=0 b=0 c=0", "a=0 b=1 c=0", "a=0 b=0 c=1", "/c/c"),
        ("a=0 b=0 c=0", "a=0 b=0 c=1", "a=0 b=0 c=1", "/c/c"),
        ("a=0 b=0 c=0", "a=0 c=0", "a=0 b=0", "/c/c"),
        ("a=000 b=0 c=00", "a=000 c=00", "a=000 b=0 c=1", "/c/c"),
        ("a=0 b=0", "", "a=0 b=0 n=1", "/c/n"),
        ("", "m=1", "n=1", "/c/n"),
        ("a=0", "a=0 b=1 c=1 d=1 e=1 f=1", "a=0 n=1 o=1 p=1 q=1 r=1", "/c/n"),
    ] {
        store.write(DeleteRangeRequest::prefix("/c/"));
        for (name, value) in before.split(' ').filter_map(|word| word.split_once('=')) {
            store.put(format!("/c/{name}"), value);
        }
        race(&store, winner, loser, key, || true);
        assert_eq!(state(&store), winner);
    }
}

#[test]
fn of_two_guarded_deletions_in_a_full_prefix_only_one_writes() {
    let store = Store::start(&["--auto-compaction-retention=1h"]);
    for name in ["a", "b", "c"] {
        store.put(format!("/c/{name}"), "0");
    }
    store.ok("limit prefix /c/ --bytes 1");
    race(&store, "a=0 c=0", "a=0 b=0", "/c/c", || true);
    assert_eq!(state(&store), "a=0 c=0");
}

#[test]
fn busy_leased_keys_do_not_hide_a_rival_deployment() {
    let store = Store::start(&[]);
    store.put("/c/a", "0");
    store.put("/c/c", "0");
    let endpoint = store.server.endpoint().to_owned();
    let lease = store.grant();
    let attempts = AtomicUsize::new(0);
    // The leased keys fail the first attempt. Before the second, the winner creates a key among them.
    race(&store, "0=1 a=0 c=0", "a=0 c=1", "/c/c", move || {
        for letter in 'A'..='T' {
            // This is `/c/` in base64, and a name that begins with a byte from 0 to 76.
            let put = json!({"key": format!("L2Mv{letter}AAA"), "lease": lease.to_string()});
            assert_eq!(http(&endpoint, "POST", "/v3/kv/put", &put.to_string()).status, 200);
        }
        attempts.fetch_add(1, SeqCst) > 0
    });
    assert!(state(&store).ends_with(" a=0 c=0"));
}

#[test]
fn leased_keys_that_never_rest_do_not_stop_a_guarded_deployment() {
    let store = Store::start(&[]);
    let revision = store.put("/c/a", "0");
    store.file(file_of("a=0 z=1"));
    let endpoint = store.server.endpoint().to_owned();
    let lease = store.grant();
    let count = AtomicUsize::new(0);
    let output = run_with_interference(&store, &reviewed(&store, DEPLOY), "/c/z", move || {
        // This is `/c/locks/` in base64, and a new name.
        let key = format!("L2MvbG9ja3Mv{:04}", count.fetch_add(1, SeqCst));
        let put = json!({"key": key, "lease": lease.to_string()});
        assert_eq!(http(&endpoint, "POST", "/v3/kv/put", &put.to_string()).status, 200);
    });
    assert!(output.status.success(), "{output:?}");
    assert_eq!(store.keys("/c/z").len(), 1);
    assert!(store.keys("/c/locks/").len() > 1);
    assert!(store.ok("get /c/a -w json").contains(&format!("\"mod_revision\":{revision},")));
}

#[test]
fn a_reviewed_plan_outlasts_a_compaction_but_no_change() {
    let store = Store::start(&[]);
    let compact = || store.ok(&format!("compaction {}", store.put("/other", "")));
    store.put("/c/a", "0");
    store.put("/c/b", "0");
    store.file(file_of("a=1 b=0"));
    let stale = reviewed(&store, DEPLOY);
    store.write(DeleteRangeRequest::key("/c/b"));
    compact();
    store.fails(&stale, 1, "keys were deleted");
    store.put("/c/b", "0");
    store.fails(&stale, 1, "in 1 key:\n  /c/b");

    let fresh = reviewed(&store, DEPLOY);
    let plan: Value = serde_json::from_str(&store.ok(&format!("{DEPLOY} --dry-run -w json"))).expect("JSON");
    assert!(fresh.contains(plan["fingerprint"].as_str().expect("a fingerprint")), "{fresh}");
    store.write(PutRequest::new("/c/leader", "").with_lease(store.grant()));
    compact();
    store.ok(&fresh);
    assert_eq!(state(&store), "a=1 b=0 leader=");
    store.fails(&format!("{DEPLOY} --fingerprint 1"), 128, "needs --if-unchanged-since");
    store.fails(&format!("{DEPLOY} --fingerprint x --if-unchanged-since 1"), 128, "must be the hash");
}

fn numbered(numbers: Range<usize>, value: &str) -> String {
    numbers.map(|number| line(format!("/c/{number:03}"), value)).collect()
}

/// The use of the limit `kind`.
fn used(store: &Store, kind: &str) -> u64 {
    let rows: Vec<Value> = serde_json::from_str(&store.ok("limit list -w json")).expect("JSON");
    rows.iter().find(|row| row["kind"] == kind).and_then(|row| row["used"].as_u64()).expect("a limit")
}

#[test]
#[ignore = "full tier"]
fn a_plan_is_applied_if_its_result_fits_the_limits_and_else_not_at_all() {
    let store = Store::start(&["--max-txn-ops=8", "--auto-compaction-retention=1h"]);
    let is_refused = |reason| {
        for flags in ["", " --dry-run"] {
            store.fails(&format!("{DEPLOY}{flags}"), 1, reason);
        }
    };
    store.ok("limit prefix /c/ --keys 20 --bytes 1MB");
    store.file(numbered(0..21, "v"));
    is_refused("keys=20; the plan needs 21");
    store.file(numbered(0..20, "v"));
    store.ok_in_parts(DEPLOY);
    let bytes_of_twenty = used(&store, "bytes");
    let full = store.revision();

    // The prefix is full, so new keys need the room of the deleted ones.
    store.file(numbered(2..23, "v"));
    is_refused("keys=20");
    store.file(numbered(2..22, "v"));
    store.ok(&reviewed(&store, DEPLOY));
    assert_eq!(store.revision(), full + 1);
    store.file(numbered(100..120, "v"));
    store.exits(&reviewed(&store, DEPLOY), 0);
    store.ok_in_parts(&format!("rollback /c/ --to-rev {full}"));
    assert_eq!(store.keys("/c/0").len(), 20);

    let needed = used(&store, "bytes") + bytes_of_twenty;
    store.file(numbered(200..220, "v"));
    store.ok(&format!("limit prefix /c/ --bytes {}", needed - 1));
    is_refused("the plan needs");
    store.ok(&format!("limit prefix /c/ --bytes {needed}"));
    store.ok_in_parts(DEPLOY);
    assert_eq!(used(&store, "bytes"), needed);

    // A full prefix refuses the witness, but no deletion.
    store.file(numbered(200..219, "v"));
    store.ok(&reviewed(&store, DEPLOY));
    assert_eq!((store.keys("/c/").len(), used(&store, "bytes")), (19, needed));
}

#[test]
#[ignore = "full tier"]
fn a_guard_takes_no_bytes_from_a_plan_that_just_fits() {
    let store = Store::start(&["--max-txn-ops=8", "--auto-compaction-retention=1h"]);
    store.put("/c/kept", "v");
    store.ok("limit prefix /c/ --keys 11 --bytes 1MB");
    let bytes_of_kept = used(&store, "bytes");
    store.file(numbered(0..10, "v") + &line("/c/kept", "v"));
    store.ok_in_parts(DEPLOY);
    let needed = 2 * used(&store, "bytes") - bytes_of_kept;
    store.ok(&format!("limit prefix /c/ --bytes {needed}"));

    store.file(numbered(100..110, "v") + &line("/c/kept", "v"));
    store.ok_in_parts(&reviewed(&store, DEPLOY));
    assert_eq!((store.keys("/c/1").len(), used(&store, "bytes")), (10, needed));
}

#[test]
#[ignore = "full tier"]
fn rates_only_slow_a_tenant_and_its_leases_are_counted_first() {
    let store = Store::start(&["--bcrypt-cost=4", "--max-txn-ops=8"]);
    for setup in [
        "user add root:r",
        "user grant-role root root",
        "user add u:p",
        "role add c",
        "role grant-permission c --prefix readwrite /c/",
        "user grant-role u c",
        "auth enable",
        "limit user u --write-bytes 10kB --leases 1 --user root:r",
    ] {
        store.exits(setup, 0);
    }
    let deploy = format!("{DEPLOY} --user u:p --dial-timeout 100s");
    let leased = |id| format!("{{\"key\":\"/c/l{id}\",\"value\":\"\",\"lease\":\"{id}\",\"ttl\":3600}}\n");
    store.file(numbered(0..10, "v") + &leased(1) + &leased(2));
    let (_, problem) = store.exits(&deploy, 1);
    assert!(
        problem.contains("leases=1; the plan needs 2") && problem.contains("Nothing was changed"),
        "{problem}"
    );

    // The probe of the large key takes three seconds' worth, so the next write is refused at first.
    store.file(numbered(0..10, "v") + &leased(1) + &line("/c/large", &"v".repeat(30_000)));
    assert!(store.ok_in_parts(&deploy).contains("\n12 created"));
    let rows: Vec<Value> = serde_json::from_str(&store.ok("limit list -w json --user u:p")).expect("JSON");
    assert_eq!(rows.len(), 2);
}

#[test]
#[ignore = "full tier"]
fn a_member_that_falls_silent_costs_an_import_one_wait() {
    let store = Store::start(&["--max-txn-ops=4"]);
    store.file(numbered(0..40, "v"));
    let unanswered = Arc::new(AtomicUsize::new(0));
    let counter = unanswered.clone();
    // It swallows all that follows the first request for keys.
    let relay = Relay::start_on_thread(move |connection| {
        let counter = counter.clone();
        async move {
            let (mut requests, mut responses) = connection.dial().await.expect("the member listens");
            let forward_requests = async {
                let mut buffer = [0; 8192];
                while let Ok(bytes @ 1..) = requests.from.peek(&mut buffer).await {
                    counter.fetch_add(contains(&buffer[..bytes], "/c/").into(), SeqCst);
                    if counter.load(SeqCst) == 0 {
                        requests.forward_up_to(bytes as u64).await;
                    } else {
                        let _ = requests.from.try_read(&mut buffer[..bytes]);
                    }
                }
            };
            tokio::select! { () = forward_requests => {}, () = responses.forward() => {} }
        }
    });
    relay.set_target(store.server.endpoint());
    let endpoints = format!("{},{}", relay.address(), store.server.endpoint());
    let output = etcdctl(&store, &endpoints, DEPLOY).output_in_time().expect("it starts");
    assert!(output.status.success(), "{output:?}");
    assert_eq!((store.keys("/c/").len(), unanswered.load(SeqCst)), (40, 1));
}
