//! `history` and `get --at`.
//!
//! covers: etcdctl history --authors --diff --prefix --rev --since
//! covers: etcdctl get --at

use super::{deadline::OutputInTime as _, store::Store, terminal::Terminal};
use oxetcd_api::etcdserverpb::DeleteRangeRequest;
use serde_json::{Value, json};

/// `listing` without the column of times.
fn untimed(listing: &str) -> String {
    let line = |line: &str| match line.split('\t').collect::<Vec<_>>()[..] {
        [revision, _, key, change] => format!("{revision} {key} {change}\n"),
        _ => format!("{line}\n"),
    };
    listing.lines().map(line).collect()
}

#[test]
fn history_ends_by_itself_and_reaches_back_to_the_compaction() {
    let store = Store::start(&[]);
    store.put("/c/old", "x");
    store.put("/c/a", "1");
    store.put("/c/a", "2");
    store.write(DeleteRangeRequest::key("/c/a"));
    store.put("/c/a", "3");
    store.put("/other", "");
    assert_eq!(
        untimed(&store.ok("history /c/a --diff")),
        "3 /c/a created\n    + 1\n4 /c/a modified\n    - 1\n    + 2\n5 /c/a deleted\n    - 2\n6 /c/a created\n    + 3\n"
    );
    assert_eq!(untimed(&store.ok("history /c/ --prefix --rev 5")), "5 /c/a deleted\n6 /c/a created\n");
    let listed = store.ok("history /c/a --rev 4 --diff -w json");
    let mut first: Value = serde_json::from_str(listed.lines().next().expect("a line")).expect("JSON");
    first["time"].take();
    let change = json!({"revision": 4, "time": null, "key": "/c/a", "change": "modified", "value": "2", "previous_value": "1"});
    assert_eq!(first, change);
    assert!(store.exits("history /c/", 0).1.contains("no changes of this key; --prefix"));

    store.ok("compaction 4");
    let (listed, notice) = store.exits("history /c/ --prefix", 0);
    assert_eq!(untimed(&listed), "2 /c/old created\n4 /c/a modified\n5 /c/a deleted\n6 /c/a created\n");
    assert_eq!(notice, "The changes before revision 4 have been compacted.\n");
}

#[test]
#[ignore = "full tier"]
fn times_select_revisions_for_any_user_who_may_read_the_keys() {
    let store = Store::start(&["--bcrypt-cost=4"]);
    store.put("/c/a", "1");
    let (revision, time) = store.mark();
    store.put("/c/a", "2");
    store.fails("get /c/a --at 2020-01-01T00:00:00Z", 1, "is unknown: the member's times begin later");
    store.fails("get /c/a --at 2999-01-01T00:00:00Z", 1, "in the future");
    store.fails(&format!("get /c/a --at {time} --rev 2"), 128, "choose one");
    for setup in [
        "user add root:r",
        "user grant-role root root",
        "user add u:p",
        "role add c",
        "role grant-permission c --prefix read /c/",
        "user grant-role u c",
        "auth enable",
    ] {
        store.exits(setup, 0);
    }

    let mut get = store.command(&format!("get /c/a --at {time} --user u:p"));
    let output = get.env("TZ", "<+09>-9").output_in_time().expect("it starts");
    assert_eq!(output.stdout, b"/c/a\n1\n");
    let notice = String::from_utf8_lossy(&output.stderr);
    assert!(
        notice.starts_with(&format!("Using revision {revision}, ")) && notice.contains("+09:00"),
        "{notice}"
    );

    let mut get = store.command("get /c/a --at 2020-01-01T09:00 --user u:p");
    let output = get.env("TZ", "America/NewYork").output_in_time().expect("it starts");
    assert!(String::from_utf8_lossy(&output.stderr).contains("time zone in TZ"), "{output:?}");

    let (listed, _) = store.exits(&format!("history /c/ --prefix --since {time} --user u:p"), 0);
    assert_eq!(untimed(&listed), format!("{} /c/a modified\n", revision + 1));
    let (listed, notice) = store.exits("history /c/a --since 2h --user u:p", 0);
    assert!(listed.lines().count() == 2 && notice.contains("is unknown"), "{listed}{notice}");
    let (listed, _) = store.exits(&format!("history mark --rev {revision} --user root:r"), 0);
    let listed_time: jiff::Timestamp = listed.split('\t').nth(1).expect("a time").parse().expect("a time");
    assert!((0..1000).contains(&(listed_time.as_millisecond() - time.as_millisecond())), "{listed}");

    for refused in ["history mark", "rollback /c/ --to-rev 2"] {
        assert!(store.exits(&format!("{refused} --user u:p"), 1).1.contains("permission denied"));
    }
    assert!(store.ok("rollback /c/ --to-rev 2 --dry-run --user u:p").contains("1 to replace"));
}

#[test]
fn history_names_authors_without_changing_the_columns_of_scripts() {
    const ODD_NAME: &str = "a\tb\x1b[2J";
    let store = Store::start(&["--bcrypt-cost=4"]);
    store.put("/c/a", "before authentication");
    let lease = format!("{:x}", store.grant());
    for name in ["root", ODD_NAME] {
        store.exits(&format!("user add {name}:p"), 0);
        store.exits(&format!("user grant-role {name} root"), 0);
    }
    store.exits("auth enable", 0);
    store.ok("put /c/a 1 --user root:p");
    store.ok(&format!("put /c/b 1 --lease {lease} --user {ODD_NAME}:p"));
    store.ok(&format!("lease revoke {lease} --user root:p"));

    let history = "history /c/ --prefix --user root:p";
    let four_columns = "2 /c/a created\n3 /c/a modified\n4 /c/b created\n5 /c/b deleted\n";
    assert_eq!(untimed(&store.ok(history)), four_columns);
    let listed = store.ok(&format!("{history} --authors"));
    let authors: Vec<_> = listed.lines().map(|line| line.splitn(5, '\t').last().expect("a column")).collect();
    assert_eq!(authors, ["-", "root", r#""a\tb\x1b[2J""#, "lease ended"]);
    Terminal::open(&store.server, &history.split(' ').collect::<Vec<_>>()).expect("deleted\tlease ended");

    let fields = |line: &str| {
        let change: Value = serde_json::from_str(line).expect("JSON");
        json!([change["author"], change["author_base64"], change["lease_ended"]])
    };
    let listed: Value = store.ok(&format!("{history} -w json")).lines().map(fields).collect();
    let expected =
        json!([[null, null, null], ["root", null, null], [null, "YQliG1sySg==", null], [null, null, true]]);
    assert_eq!(listed, expected);
}
