//! Keys out of a cluster or a snapshot, and back in.
//!
//! covers: etcdctl export --consistency --rev
//! covers: etcdutl export --rev --skip-hash-check

use super::{
    deadline::{OutputInTime as _, exit_in_time, in_time},
    server::PATIENCE,
    store::{Store, line},
    terminal::Terminal,
};
use oxetcd_testkit::poll;
use proptest::{
    collection::{btree_map, vec},
    prelude::*,
};
use std::{
    cell::Cell,
    io::{BufRead as _, BufReader, Read as _, Write as _},
    process::{Command, Stdio},
    time::Duration,
};

fn utl(store: &Store, line: &str) -> (bool, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_etcdutl"));
    let output = command
        .args(line.split(' '))
        .current_dir(store.server.dir.path())
        .output_in_time()
        .expect("it starts");
    (output.status.success(), String::from_utf8([output.stdout, output.stderr].concat()).expect("text"))
}

#[test]
#[ignore = "full tier"]
fn arbitrary_keys_and_values_come_back_unchanged() {
    let source = Store::start(&[]);
    let target = Store::start(&[]);
    let case = Cell::new(0);
    let bytes = || {
        prop_oneof![
            vec(any::<u8>(), 0..20),
            vec(any::<char>(), 0..10).prop_map(|text| String::from_iter(text).into_bytes())
        ]
    };
    proptest!(ProptestConfig::with_cases(24), |(keys in btree_map(bytes(), bytes(), 1..40))| {
        let prefix = format!("{}/", case.replace(case.get() + 1));
        for (key, value) in &keys {
            source.put([prefix.as_bytes(), key].concat(), value);
        }
        let mut export = source.command(&format!("export {prefix}")).spawn().expect("it starts");
        let import = target.command("import -").stdin(export.stdout.take().expect("a pipe")).output_in_time().expect("it starts");
        prop_assert!(exit_in_time(export).success() && import.status.success(), "{import:?}");
        prop_assert_eq!(target.keys(&prefix), keys);
    });
}

#[test]
#[ignore = "full tier"]
fn paged_export_reads_a_single_revision() {
    let store = Store::start(&[]);
    // Pages grow over the small values, and then exceed the limit.
    store.file(
        (0..160)
            .map(|at| line(format!("/{at:03}"), &"v".repeat(if at < 60 { 1 } else { 10_000 })))
            .collect::<String>(),
    );
    store.ok_in_parts("import f");
    let before = store.ok("export /");
    assert_eq!(before.lines().count(), 162);
    let mut export = store.command("export / --max-recv-bytes=50000").spawn().expect("it starts");
    let mut output = BufReader::new(export.stdout.take().expect("a pipe"));
    let mut text = String::new();
    // The export has started, and blocks on the full pipe.
    let header = in_time(move || output.read_line(&mut text).map(|_| (output, text)));
    let (mut output, mut text) = header.expect("the header");
    store.put("/159", "changed");
    store.ok("del /158");
    let text = in_time(move || output.read_to_string(&mut text).map(|_| text)).expect("the rest");
    assert!(exit_in_time(export).success() && text == before);
    store.fails("export / --max-recv-bytes=5000", 1, "raise --max-recv-bytes");
}

#[test]
fn a_deleted_folder_comes_back_from_history_or_a_snapshot() {
    let store = Store::start(&[]);
    let first = store.put("/app/a", "1");
    store.put("/other", "");
    store.file(r#"{"key":"/app/leased","value":"","lease":"a","ttl":3600}"#);
    store.ok("import f");
    let revision = store.put("/app/b", b"\xff");
    let before = store.keys("/app/");
    assert!(store.command("snapshot save s.db").output_in_time().expect("it starts").status.success());
    let (_, from_snapshot) = utl(&store, "export s.db /app/");
    assert!(from_snapshot.contains(r#""lease":"000000000000000a","ttl":3600}"#), "{from_snapshot}");
    assert_eq!(
        utl(&store, &format!("export s.db / --rev {first}")).1,
        store.ok(&format!("export / --rev {first}"))
    );
    store.ok("del --prefix /app/");
    for file in [store.ok(&format!("export /app/ --rev {revision}")), from_snapshot] {
        store.ok("del --prefix /app/");
        store.file(file);
        store.ok("import f");
        assert_eq!((store.keys("/app/"), store.lease_of("/app/leased")), (before.clone(), 10));
    }
    store.ok(&format!("compaction {}", store.revision()));
    store.fails(&format!("export /app/ --rev {revision}"), 1, "etcdutl export");

    let mut snapshot = std::fs::read(store.server.dir.path().join("s.db")).expect("a snapshot");
    *snapshot.last_mut().expect("a checksum") ^= 1;
    store.file(snapshot);
    let (succeeded, message) = utl(&store, "export f /app/");
    assert!(!succeeded && message.starts_with("Error: expected sha256"), "{message}");
    assert!(utl(&store, "export f /app/ --skip-hash-check").0);
}

#[test]
fn truncated_or_padded_snapshot_is_reported() {
    let store = Store::start(&[]);
    store.put("a", "1");
    assert!(store.command("snapshot save s.db").output_in_time().expect("it starts").status.success());
    let whole = std::fs::read(store.server.dir.path().join("s.db")).expect("a snapshot");
    for (file, is_read, message) in [
        (&whole[..whole.len() - 10], false, "is damaged by truncation or padding"),
        (&[&whole[..], b"\n"].concat(), false, "is damaged by truncation or padding"),
        (&whole[..whole.len() - 32], true, "Warning: the file has no checksum"),
    ] {
        store.file(file);
        let (succeeded, text) = utl(&store, "export f a");
        assert!(succeeded == is_read && text.contains(message), "{text}");
        assert!(utl(&store, "export f a --skip-hash-check").1.ends_with("\"count\":1}\n"));
    }
}

#[test]
#[ignore = "full tier"]
fn a_member_without_a_quorum_exports_its_own_keys() {
    let store = Store::start(&["--strict-reconfig-check=false"]);
    store.file(line("a", "1") + r#"{"key":"b","value":"","lease":"a","ttl":3600}"#);
    store.ok("import f");
    let absent = oxetcd_testkit::free_address();
    store.ok(&format!("member add absent --peer-urls http://{absent}"));
    let has_no_leader = || store.ok("endpoint status -w fields").contains("\"Leader\" : 0\n");
    assert!(poll::until(PATIENCE, Duration::from_millis(50), has_no_leader), "the member still leads");
    let output = store
        .command(&format!("export  --consistency s --endpoints {absent}"))
        .output_in_time()
        .expect("it starts");
    let text = String::from_utf8_lossy(&output.stdout);
    let warning = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.success() && warning.starts_with("Warning: leases are exported without"),
        "{warning}"
    );
    assert!(text.ends_with("\"lease\":\"000000000000000a\"}\n{\"end\":true,\"count\":2}\n"), "{text}");
}

#[test]
fn a_database_that_lags_its_wal_gets_a_warning() {
    let mut store = Store::start(&["--backend=bolt"]);
    let first = store.put("a", "1");
    assert!(store.command("snapshot save s.db").output_in_time().expect("it starts").status.success());
    store.put("ab", "2");
    store.server.stop();
    let (_, whole) = utl(&store, "export data a");
    assert!(whole.ends_with("\"count\":2}\n"), "{whole}");

    // As after a crash before the second put was flushed.
    let dir = store.server.dir.path();
    std::fs::copy(dir.join("s.db"), dir.join("data/member/snap/db")).expect("a copy");
    std::os::unix::fs::symlink("data/member/snap", dir.join("link")).expect("a link");
    for path in ["data", "data/member/snap/db", "data/member/wal/../snap/db", "link/db"] {
        let (succeeded, text) = utl(&store, &format!("export {path} a"));
        assert!(succeeded && text.contains("\"count\":1}\nWarning: the export may lack"), "{text}");
    }
    assert!(utl(&store, &format!("export data a --rev {first}")).1.ends_with("\"count\":1}\n"));
    std::fs::rename(dir.join("data/member/wal"), dir.join("wal")).expect("a rename");
    assert!(utl(&store, "export data a").1.contains("Warning: cannot tell"));
}

#[test]
fn a_terminal_shows_progress() {
    let store = Store::start(&[]);
    store.file(line("a", "b"));
    let script = r#""$0" --endpoints "$1" --command-timeout 100s import f && "$0" --endpoints "$1" --command-timeout 100s export a >g"#;
    let arguments = ["-c", script, super::server::ETCDCTL, store.server.endpoint()];
    let mut terminal = Terminal::run("sh", &arguments, store.server.dir.path(), &[("TERM", "xterm")]);
    for text in ["1 keys read", "Checking 1/1", "Writing 1/1", "1 created", "Exporting 1/1"] {
        terminal.expect(text);
    }
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "full tier"]
fn piped_input_is_not_held_in_memory() {
    const MEGABYTE: usize = 1 << 20;
    let store = Store::start(&[]);
    let mut import = store.command("import -").stdin(Stdio::piped()).spawn().expect("it starts");
    let mut input = import.stdin.take().expect("a pipe");
    // One line, as `get -w json` writes it.
    input.write_all(br#"{"kvs":["#).expect("it reads");
    let kv = format!(r#"{{"key":"YQ==","value":"{}"}},"#, "A".repeat(MEGABYTE / 16));
    let pid = import.id();
    let peak_kib_after = move |input: &mut std::process::ChildStdin, megabytes: usize| {
        input.write_all(kv.repeat(16 * megabytes).as_bytes()).expect("it reads");
        oxetcd_testkit::usage::peak_resident_kib(pid).expect("it runs")
    };
    // The pipe stays open until the kill, so that the import does not see its input end.
    let (early, late, _input) =
        in_time(move || (peak_kib_after(&mut input, 1), peak_kib_after(&mut input, 8), input));
    import.kill().and_then(|()| import.wait()).expect("it ends");
    assert!(late - early < 3 << 10, "from {early} to {late} KiB");
}
