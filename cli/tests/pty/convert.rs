//! Changing the engine on a bad day: a quota that is nearly full, a disk without space, and data that is
//! damaged.

use super::{
    files::{assert_serves, fails, shell, succeeds},
    server::{PATIENCE, Server},
};
use oxetcd_testkit::{poll, skip};
use std::{fs, time::Duration};

/// Resizes a tmpfs. `mount` would repeat its options, which name a user id that the namespace lacks unless
/// that is root's.
const RESIZE: &str = "mount --options-mode ignore -o remount,size=";

/// A stopped member with 3 MB in values of 2 KB, which take a page each on LMDB.
fn filled_member(engine: &str) -> Server {
    let mut server = Server::start_with("http", &["--backend", engine]);
    let puts: String = (0..100).map(|number| format!("put k{number} {}\n", "v".repeat(2040))).collect();
    fs::write(server.dir.path().join("txn"), format!("\nput k v\n{puts}\n\n")).expect("written");
    succeeds(
        server.dir.path(),
        &format!("for _ in $(seq 15); do $CTL --endpoints {} txn <txn; done", server.endpoint()),
    );
    server.stop();
    server
}

#[test]
fn help_of_backend_names_every_engine() {
    let temporary = tempfile::tempdir().expect("a folder");
    let dir = temporary.path();
    let etcd = format!("'{}'", oxetcd_testkit::server_program().display());
    // Both errors come from the table of engines. The tools' help lists only the persistent ones.
    for (command, refused, before_list) in [
        (etcd.as_str(), "unknown", ": there are "),
        ("$UTL convert", "memory", ": choose "),
        ("$UTL snapshot restore", "memory", ": choose "),
    ] {
        let error = succeeds(dir, &format!("! $UTL convert --data-dir data --backend {refused} 2>&1"));
        let (_, engines) = error.split_once(before_list).unwrap_or_else(|| panic!("no list: {error}"));
        let help = succeeds(dir, &format!("{command} --help 2>&1"));
        let (_, rest) = help.split_once("  --backend ").expect("the flag");
        let (entry, _) = rest.split_once("  -").expect("the next flag");
        for engine in engines.trim().replace(" or ", ", ").split(", ") {
            let is_named = entry.split(|c: char| !c.is_alphanumeric()).any(|word| word == engine);
            assert!(is_named && !engine.is_empty(), "{command} does not name {engine:?}: {entry}");
        }
    }
}

#[test]
#[ignore = "full tier"]
fn a_conversion_warns_of_the_quota_if_the_data_grew() {
    let server = filled_member("bolt");
    let data_dir = server.dir.path().join("data");
    let counted = || -> u64 {
        let mut member = Server::start_with("http", &["--data-dir", &data_dir.to_string_lossy()]);
        let status = member.ctl(&["endpoint", "status", "-w", "fields"]).1;
        member.stop();
        let bytes = status.lines().find_map(|line| line.strip_prefix("\"DBSizeInUse\" : "));
        bytes.and_then(|bytes| bytes.parse().ok()).expect("a size")
    };
    let mut before = counted();
    for (target, grows) in [("sled", false), ("lmdb", true), ("bolt", false)] {
        let said =
            succeeds(server.dir.path(), &format!("$UTL convert --backend {target} --data-dir data 2>&1"));
        let sizes = said.lines().find_map(|line| line.strip_prefix("In use: ")).expect("the sizes");
        let sizes: Vec<u64> = sizes.split(' ').filter_map(|word| word.parse().ok()).collect();
        let after = counted();
        assert!(
            sizes[0].abs_diff(before).max(sizes[1].abs_diff(after)) < 100_000,
            "{before}, {after}: {said}"
        );
        assert_eq!(said.contains("--quota-backend-bytes"), grows, "{said}");
        before = after;
    }
}

#[test]
#[ignore = "full tier"]
fn a_swap_without_space_leaves_the_member_on_its_engine() {
    for (source, target) in
        [("bolt", "lmdb"), ("bolt", "sled"), ("lmdb", "sled"), ("sled", "lmdb"), ("sled", "bolt")]
    {
        let server = filled_member(source);
        let dir = server.dir.path();
        if !shell(dir, "mkdir small && unshare -rm mount -t tmpfs none small").status.success() {
            return skip("cannot mount a tmpfs in a user namespace");
        }
        let before = succeeds(dir, "ls data/member/snap");
        let stays = format!("The data stays in the {source} engine");
        // The first attempt fails the free space check. The second passes it, and fails on a write.
        let convert = format!("$UTL convert --backend {target} --data-dir data");
        let mut attempts = vec![(2000, convert.clone(), format!("are free. {stays}"))];
        if target != "bolt" && source != "sled" {
            attempts.push((300_000, format!("trap \"\" XFSZ; prlimit --fsize=4500000 {convert}"), stays));
        }
        if source == "bolt" {
            let etcd = oxetcd_testkit::server_program();
            let any = "http://127.0.0.1:0";
            let urls =
                format!("--listen-client-urls {any} --advertise-client-urls {any} --listen-peer-urls {any}");
            let start = format!("{} {urls} --data-dir data --backend {target}", etcd.display());
            attempts.push((2000, start, "leave out --backend".to_owned()));
        }
        for (free_kib, line, message) in attempts {
            let script = format!(
                "mount -t tmpfs none small && cp -a data/member/snap/. small && \
                 {RESIZE}$(($(du -sk small | cut -f1) + {free_kib}))k small && \
                 mount --bind small data/member/snap && ! ({line}) 2>said && ls small"
            );
            assert_eq!(succeeds(dir, &format!("unshare -rm sh -c '{script}'")), before, "{source}: {line}");
            let said = fs::read_to_string(dir.join("said")).expect("read");
            assert!(said.contains(&message), "{source}: {line}: {said}");
        }
    }
}

#[test]
#[ignore = "full tier"]
fn the_leftovers_of_a_killed_conversion_do_not_block_the_next() {
    for (source, leftover, target) in [("bolt", "lmdb.tmp/data", "lmdb"), ("lmdb", "tmp-db", "bolt")] {
        let server = filled_member(source);
        let dir = server.dir.path();
        if !shell(dir, "mkdir small && unshare -rm mount -t tmpfs none small").status.success() {
            return skip("cannot mount a tmpfs in a user namespace");
        }
        let script = format!(
            "mount -t tmpfs none small && cp -a data/member/snap/. small && mkdir small/lmdb.tmp && \
             head -c 20M /dev/zero | cat small/db - >small/{leftover} && \
             {RESIZE}$(($(du -sk small | cut -f1) + 1000))k small && \
             mount --bind small data/member/snap && $UTL convert --backend {target} --data-dir data"
        );
        succeeds(dir, &format!("unshare -rm sh -c '{script}'"));
    }
}

#[test]
fn tools_refuse_an_engine_that_has_lost_entries() {
    let mut server = Server::start_with(
        "http",
        &["--backend", "lmdb", "--snapshot-count", "2", "--stop-export-timeout", "0s"],
    );
    let has_two_snapshots = poll::until(PATIENCE, Duration::ZERO, || {
        assert_eq!(server.ctl(&["put", "k", "v"]).0, Some(0));
        succeeds(server.dir.path(), "find data -name '*.snap'").lines().count() >= 2
    });
    assert!(has_two_snapshots);
    server.stop();
    let dir = server.dir.path();
    succeeds(dir, "cd data/member/snap/lmdb && mv data.1.mdb misplaced");
    for tool in ["convert --backend bolt", "defrag", "recover --dry-run"] {
        fails(dir, &format!("$UTL {tool} --data-dir data"), "is damaged, or an older copy");
    }
    succeeds(dir, "cd data/member/snap/lmdb && mv misplaced data.1.mdb");
    assert_serves(&dir.join("data"));
}

#[test]
#[ignore = "full tier"]
fn data_that_were_found_corrupt_are_refused_until_the_finding_is_deleted() {
    let server = filled_member("bolt");
    let dir = server.dir.path();
    for command in [
        "recover --dry-run --data-dir data",
        "snapshot restore data/member/snap/db --skip-hash-check --data-dir restored",
        "defrag --data-dir data",
        "convert --backend lmdb --data-dir data",
    ] {
        for finding in ["data/member/snap/corrupt.outvoted", "data/member/snap/corrupt.cache-mismatch"] {
            if command.starts_with("recover") && finding.ends_with("outvoted") {
                let said = succeeds(dir, &format!("touch {finding} && $UTL {command} && rm {finding}"));
                assert!(said.contains("either damaged, or has writes that the others lack"), "{said}");
                assert!(said.contains("data: revision") && said.contains(finding), "{said}");
                continue;
            }
            let said = succeeds(dir, &format!("touch {finding} && ! $UTL {command} 2>&1 && rm {finding}"));
            assert!(said.contains("were found corrupt") && said.contains(finding), "{command}: {said}");
        }
        succeeds(dir, &format!("$UTL {command}"));
    }
}
