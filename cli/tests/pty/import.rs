//! What `import` checks, decides and reports.
//!
//! covers: etcdctl import --base64 --dest-prefix --dry-run --lease-ttl --leases --overwrite --prefix
//! covers: etcdctl import --skip-existing

use super::{
    deadline::{OutputInTime as _, in_time},
    server::ETCDCTL,
    store::{Store, line},
};
use oxetcd_api::etcdserverpb::RangeRequest;
use oxetcd_client::{Client, Config};
use oxetcd_testkit::relay::{Connection, Relay};
use std::{
    ffi::OsStr,
    fs,
    io::{self, Write as _},
    os::unix::{ffi::OsStrExt as _, fs::symlink, net::UnixListener},
    path::Path,
    process::{Command, Stdio},
    sync::mpsc,
};

fn many(count: usize) -> String {
    (0..count).map(|at| line(format!("/k/{at:04}"), "v")).collect()
}

#[test]
fn a_problem_in_the_last_line_changes_nothing() {
    let store = Store::start(&["--max-request-bytes=20000"]);
    store.put("/z", "old");
    for (last, code, message) in [
        ("{".to_owned(), 3, "f: line 301: invalid JSON"),
        (line("/k/0007", "w"), 3, "line 301: the key \"/k/0007\" is also on line 8"),
        (line("/z", "new"), 1, "line 301: /z"),
        (
            line("/large", &"v".repeat(30_000)),
            1,
            "line 301: key \"/large\": etcdserver: request is too large",
        ),
        // A transaction holds the key twice, so this is larger than the longer line before it.
        (line("/long", &"-".repeat(15_000)) + &line("-".repeat(11_000), ""), 1, "line 302: key"),
        (r#"{"key":"/l","value":"","lease":"a"}"#.to_owned(), 3, "line 301: key \"/l\" has the lease"),
    ] {
        store.file(many(300) + &last);
        store.fails("import f", code, message);
    }
    store.fails("import -", 3, "standard input: the input is empty");
    store.fails("import missing", 6, "missing: no such file");
}

#[test]
#[ignore = "full tier"]
fn a_missing_permission_changes_nothing() {
    let store = Store::start(&["--bcrypt-cost=4"]);
    store.file(r#"{"key":"/theirs","value":"","lease":"a","ttl":3600}"#);
    store.ok("import f");
    for setup in [
        "user add root:r",
        "user grant-role root root",
        "user add u:p",
        "role add k",
        "role grant-permission k --prefix read /",
        "role grant-permission k --prefix readwrite /k/",
        "user grant-role u k",
        "auth enable",
    ] {
        assert!(store.command(setup).output_in_time().expect("it starts").status.success(), "{setup}");
    }
    store.file(many(300) + &line("/z", ""));
    let refused = store.command("import f --user u:p").output_in_time().expect("it starts");
    let problem = String::from_utf8_lossy(&refused.stderr);
    assert!(problem.contains("line 301: key \"/z\": etcdserver: permission denied"), "{problem}");
    assert!(
        store.ok("import f --user u:p --dry-run").ends_with("301 to create, 0 to replace, 0 unchanged\n")
    );

    // The lease also holds a key that the user may not write. Its line is neither the first nor the longest.
    store.file(
        many(300) + r#"{"key":"/k/z","value":"","lease":"a","ttl":60}"# + &line("/k/y", &"-".repeat(50)),
    );
    let refused = store.command("import f --user u:p").output_in_time().expect("it starts");
    let problem = String::from_utf8_lossy(&refused.stderr);
    assert!(problem.contains("line 301") && problem.contains("all keys of that lease"), "{problem}");
    assert_eq!(store.ok("ls /k/ --user u:p"), "");
    store.ok_in_parts("import f --user u:p --leases drop");
    assert_eq!(store.ok("ls /k/00 --user u:p").lines().count(), 100);
}

#[test]
fn conflicts_are_diffed_skipped_or_overwritten() {
    let store = Store::start(&[]);
    store.put("differs", "a\nb\nc\n");
    store.put("same", "1");
    store.file(line("differs", "a\nB\r\nc\n") + &line("new", "2") + &line("same", "1"));
    let revision = store.revision();
    let diff = "~ differs\n      a\n    - b\n    + \"B\\r\\n\"\n      c\n+ new = \"2\"\n";
    assert_eq!(
        store.ok("import f --dry-run --overwrite"),
        format!("{diff}Dry run: 1 to create, 1 to replace, 1 unchanged\n")
    );
    assert!(store.ok("import f --dry-run").contains("1 key in conflict"));
    assert_eq!(store.revision(), revision);
    assert_eq!(
        store.ok("import f --skip-existing"),
        "1 created, 0 replaced, 1 unchanged\n1 key skipped: different in the cluster\n"
    );
    assert_eq!(store.keys("differs")[&b""[..]], b"a\nb\nc\n");
    assert!(store.ok("import f --overwrite -w json").contains(r#""created":0,"replaced":1,"unchanged":2"#));
    assert_eq!(store.keys("differs")[&b""[..]], b"a\nB\r\nc\n");
    store.file(store.ok("get same --keys-only -w json"));
    store.fails("import f --overwrite", 3, "--keys-only");
    store.file(store.ok("get same --keys-only -w json") + &store.ok("get differs -w json"));
    store.fails("import f --overwrite", 3, "--keys-only");
}

#[test]
#[ignore = "full tier"]
fn import_adapts_to_small_limits_and_resumes() {
    let store = Store::start(&["--max-txn-ops=10", "--max-request-bytes=3000"]);
    store.file(many(130));
    store.ok_in_parts("import f");
    store
        .file(many(300) + &(0..20).map(|at| line(format!("/l/{at}"), &"v".repeat(1000))).collect::<String>());
    assert_eq!(store.ok_in_parts("import f"), "190 created, 0 replaced, 130 unchanged\n");
    let revision = store.revision();
    assert_eq!(store.ok("import f"), "0 created, 0 replaced, 320 unchanged\n");
    assert_eq!((store.keys("/").len(), store.revision()), (320, revision));
}

#[test]
fn a_directory_is_stored_byte_for_byte_without_its_dot_files() {
    let store = Store::start(&[]);
    let root = store.server.dir.path().join(".checkout");
    let files: [(&str, &[u8]); 7] = [
        ("a.b", b"no newline"),
        ("a/bom", b"\xef\xbb\xbfhost=db1\r\n"),
        ("a/utf-16", b"\xff\xfeh\0\r\0\n\0"),
        ("a/latin 1 \u{e9}", b"caf\xe9\r"),
        ("empty", b""),
        (".env", b"secret"),
        ("a/.git/config", b"secret"),
    ];
    fs::create_dir_all(root.join("a/.git")).expect("a directory");
    for (name, content) in files {
        fs::write(root.join(name), content).expect("a file");
    }
    symlink("a.b", root.join("link")).expect("a link");
    symlink("editor@host", root.join(".#a.b")).expect("a link");
    store.put("/c/.kept", "");
    store.put("/c/stale", "");
    store.ok("import .checkout/ --dest-prefix /c/ --prune");
    let others: [(&str, &[u8]); 2] = [("link", b"no newline"), (".kept", b"")];
    let expected = files[..5].iter().chain(&others).map(|(name, content)| ((*name).into(), content.to_vec()));
    assert_eq!(store.keys("/c/"), expected.collect());

    store.fails("import .checkout", 128, "needs --dest-prefix");
    store.fails("import .checkout --dest-prefix /c", 128, "ends in a separator");
    let refuses = |name: &[u8], make: &dyn Fn(&Path) -> io::Result<()>, code, message| {
        let path = root.join(OsStr::from_bytes(name));
        make(&path).expect("made");
        store.fails("import .checkout --dest-prefix /d/", code, message);
        fs::remove_file(path).expect("removed");
    };
    refuses(b"caf\xe9", &|path| fs::write(path, ""), 3, r#"caf\xe9": the name cannot be a key"#);
    refuses(b"name\r", &|path| fs::write(path, ""), 3, r#"name\r": the name cannot be a key"#);
    refuses(b"z", &|path| symlink("missing", path), 6, ".checkout/z: the link is broken");
    refuses(b"a/z", &|path| symlink("..", path), 3, "a/z: the link leads to a directory that contains it");
    fs::write(store.server.dir.path().join("outside"), "secret").expect("a file");
    for target in ["../outside", ".env", "a/.git"] {
        refuses(b"z", &|path| symlink(target, path), 3, "a link leads out of the directory");
    }
    refuses(b"z", &|path| UnixListener::bind(path).map(drop), 3, "z: it is neither a regular file");
    refuses(b"z", &|path| fs::write(path, vec![0; 2 << 20]), 1, "Error: key \"/d/z\": ");
}

#[test]
fn prefixes_select_and_rename() {
    let store = Store::start(&[]);
    store.put("/a/x/1", "1");
    store.put("/a/y", "2");
    let export = store.ok("export /a/");
    store.file(&export);
    store.ok("import f --dest-prefix /b/");
    assert_eq!(store.keys("/b/"), store.keys("/a/"));
    store.ok("import f --prefix /a/x/ --dest-prefix /c/");
    assert_eq!(store.keys("/c/"), store.keys("/a/x/"));
    store.fails("import f --prefix /none/", 3, "matches none of its 2 keys");
    store.fails("import f --prefix /a/y --dest-prefix=", 3, "line 3: the key is empty");
    store.file(export + &line("/elsewhere", ""));
    store.fails("import f --dest-prefix /d/", 3, "line 5: the key \"/elsewhere\" lacks the prefix");
    store.file(store.ok("get --prefix /a/ -w json"));
    store.fails("import f --dest-prefix /e", 3, "name it with --prefix");
    store.ok("import f --prefix= --dest-prefix /e");
    assert_eq!(store.keys("/e/a/"), store.keys("/a/"));
}

#[test]
fn a_leased_key_stays_leased_unless_the_user_says_otherwise() {
    let store = Store::start(&[]);
    store.file(
        ["a", "b"]
            .map(|key| format!(r#"{{"key":"/l/{key}","value":"","lease":"ff","ttl":3600}}"#))
            .join("\n"),
    );
    assert!(store.ok("import f").contains("2 keys with a lease"));
    assert_eq!((store.lease_of("/l/a"), store.lease_of("/l/b")), (255, 255));
    assert!(store.ok("lease timetolive ff").contains("TTL(3600s)"));
    let revision = store.revision();
    let without_ttl = store.ok("get --prefix /l/ -w json");
    assert!(store.ok("import f --prefix= --dest-prefix /s --leases skip").contains("2 keys skipped: leased"));
    assert!(store.ok("import f --prefix= --dest-prefix /d --leases drop").contains("2 keys made permanent"));
    assert_eq!((store.keys("/s").len(), store.lease_of("/d/l/a")), (0, 0));

    // The same value without a lease is a change, in either direction.
    store.fails("import f --prefix= --dest-prefix /d", 1, "different value or lease");
    store.file(line("/l/a", ""));
    store.fails("import f", 1, "different value or lease");
    assert!(store.ok("import f --overwrite").contains("1 key made permanent"));

    store.file(without_ttl.replace("\"version\"", "\"value\":\"dg==\",\"version\""));
    store.ok("import f --prefix= --dest-prefix /j");
    assert_eq!(store.lease_of("/j/l/a"), 255);
    store.ok("lease revoke ff");
    store.fails("import f --prefix= --dest-prefix /j", 3, "--lease-ttl");
    store.file(store.ok(&format!("export /l/ --rev {revision}")));
    assert!(store.ok("import f --dest-prefix /e/").contains("2 keys skipped: the lease has ended"));
    store.ok("import f --dest-prefix /e/ --lease-ttl 7200");
    assert!(store.lease_of("/e/a") == 255 && store.ok("lease timetolive ff").contains("TTL(7200s)"));
}

#[test]
fn ambiguous_encoding_needs_base64_flag() {
    let store = Store::start(&[]);
    store.file(line("L2EvbmFtZQ==", "c2hvcA=="));
    store.fails("import f --prefix /a/", 3, "Warning: the keys and values look like base64");
    store.fails("import f --base64 all", 4, "--base64 must be");
    store.ok("import f --prefix /a/ --base64 both");
    assert_eq!(store.keys("/a/name")[&b""[..]], b"shop");
}

#[test]
fn a_rounded_lease_id_is_not_taken_for_another_lease() {
    const OTHER: i64 = 7_587_869_785_207_165_000;
    let store = Store::start(&[]);
    store.file(format!(r#"{{"key":"other","value":"","lease":"{OTHER:x}","ttl":3600}}"#));
    store.ok("import f");
    let key = |key| format!(r#"{{"key":"{key}","value":"MQ==","mod_revision":2,"lease":{OTHER}}}"#);
    store.file(key("YQ==") + &key("Yg=="));
    store.fails("import f", 3, "line 1: the lease id of key \"a\" is rounded");
    assert!(store.command("import f --lease-ttl 3600").output_in_time().expect("it starts").status.success());
    assert!(![0, OTHER].contains(&store.lease_of("a")) && store.lease_of("a") == store.lease_of("b"));

    // The header of a response shows that nothing was rounded.
    store.file(store.ok("get other -w json").replace("\"version\"", "\"value\":\"MQ==\",\"version\""));
    store.ok("import f --prefix= --dest-prefix an");
    assert_eq!(store.lease_of("another"), OTHER);
}

#[test]
#[ignore = "full tier"]
fn endless_input_is_refused() {
    let store = Store::start(&[]);
    for (start, piece, message) in [
        (r#"{"apiVersion":"v1","items":["#, r#"{"kind":"Pod"},"#, "unknown field \"apiVersion\""),
        (r#"{"key":"a","value":["#, "0,", "to be a string"),
        (r#"{"header":["#, "0,", "more than 65536 bytes"),
        ("\"", "a", "more than 65536 bytes"),
        (r#"{"key":"a","value":""#, "a", "\"value\" is longer than 67108864 bytes"),
    ] {
        let mut command = store.command("import -");
        let mut import = command.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it starts");
        let mut input = import.stdin.take().expect("a pipe");
        let piece = piece.repeat((1 << 20) / piece.len());
        input.write_all(start.as_bytes()).expect("it reads");
        let is_closed = in_time(move || (0..100).any(|_| input.write_all(piece.as_bytes()).is_err()));
        assert!(is_closed, "{start} is read on");
        let output = in_time(move || import.wait_with_output()).expect("it ends");
        let problem = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(3) && problem.contains(message), "{problem:.500}");
    }
}

/// Forwards a connection, and closes it instead of the first response that follows a write at `endpoint`.
async fn lose_response_to_write(connection: Connection, endpoint: String) {
    let client = Client::connect(Config::new(vec![endpoint])).await.expect("a client");
    let (mut requests, mut responses) = connection.dial().await.expect("the member listens");
    let until_written = async {
        while let Ok(bytes @ 1..) = responses.from.peek(&mut [0; 4096]).await {
            if client.range(RangeRequest::prefix("/")).await.expect("a range").count > 0 {
                break;
            }
            responses.forward_up_to(bytes as u64).await;
        }
    };
    tokio::select! { () = requests.forward() => {}, () = until_written => {} }
}

#[test]
fn a_batch_whose_response_is_lost_is_written_once() {
    let store = Store::start(&[]);
    store.file(many(3));
    let mut first_endpoint = Some(store.server.endpoint().to_owned());
    let (accepted, connections) = mpsc::channel();
    let relay = Relay::start_on_thread(move |connection| {
        let endpoint = first_endpoint.take();
        let _ = accepted.send(());
        async move {
            match endpoint {
                Some(endpoint) => lose_response_to_write(connection, endpoint).await,
                None => connection.forward().await,
            }
        }
    });
    relay.set_target(store.server.endpoint().trim_start_matches("http://"));
    let mut import = Command::new(ETCDCTL);
    import.args(["--command-timeout=100s", "--endpoints", &relay.address().to_string(), "import"]);
    let output = import.arg(store.server.dir.path().join("f")).output_in_time().expect("it starts");
    assert!(output.status.success(), "{output:?}");
    assert_eq!(connections.try_iter().count(), 2);
    assert_eq!((store.keys("/k/").len(), store.revision()), (3, 2));
}
