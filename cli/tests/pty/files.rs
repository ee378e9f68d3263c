//! The tools preserve the owners, modes, links and mount points of a member's files, on every engine.
//!
//! Without root, files cannot be given away or mounted; modes and links are still checked.
//!
//! covers: etcdctl defrag --data-dir

use super::{
    deadline::OutputInTime as _,
    server::{ETCDCTL, Server},
};
use oxetcd_testkit::skip;
use std::{
    collections::BTreeMap,
    fs::{self, File, Metadata, Permissions},
    io::Read as _,
    os::unix::fs::{MetadataExt, PermissionsExt, chown, symlink},
    path::{Path, PathBuf},
    process::{Command, Output},
};

const ETCDUTL: &str = env!("CARGO_BIN_EXE_etcdutl");
const ENGINES: [&str; 3] = ["bolt", "lmdb", "sled"];

/// Runs a shell command in `dir` under a strict umask, with `$UTL` and `$CTL` for the programs.
pub(crate) fn shell(dir: &Path, line: &str) -> Output {
    let mut command = Command::new("sh");
    command.args(["-c", &format!("umask 077; {line}")]).env("UTL", ETCDUTL).env("CTL", ETCDCTL);
    command.current_dir(dir).output_in_time().expect("sh starts")
}

pub(crate) fn succeeds(dir: &Path, line: &str) -> String {
    let output = shell(dir, line);
    assert!(output.status.success(), "{line}: {output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

pub(crate) fn fails(dir: &Path, line: &str, message: &str) {
    let output = shell(dir, line);
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && said.contains(message), "{line}: {said}");
}

/// A stopped member with one key, in `data` below the returned server's directory.
fn member(engine: &str, end: fn(&mut Server)) -> Server {
    let mut server = Server::start_with("http", &["--backend", engine]);
    assert_eq!(server.ctl(&["put", "k", "v"]).0, Some(0));
    // Commits the engine.
    assert_eq!(server.ctl(&["defrag"]).0, Some(0));
    end(&mut server);
    server
}

pub(crate) fn assert_serves(data_dir: &Path) {
    let server = Server::start_with("http", &["--data-dir", &data_dir.to_string_lossy()]);
    assert_eq!(server.ctl(&["get", "k"]).1, "k\nv\n");
}

/// Everything at and below `path`, without following links.
fn tree(path: &Path) -> BTreeMap<PathBuf, Metadata> {
    let mut found = BTreeMap::from([(path.to_owned(), path.symlink_metadata().expect("it exists"))]);
    if found[path].is_dir() {
        let entries = fs::read_dir(path).expect("a directory");
        found.extend(entries.flat_map(|entry| tree(&entry.expect("an entry").path())));
    }
    found
}

/// Differs after any write, creation, removal or change of permissions.
fn fingerprint(path: &Path) -> Vec<(PathBuf, [i64; 4], u64)> {
    let times = |about: &Metadata| [about.mtime(), about.mtime_nsec(), about.ctime(), about.ctime_nsec()];
    tree(path).into_iter().map(|(path, about)| (path, times(&about), about.ino())).collect()
}

fn can_chown() -> bool {
    let is_root = rustix::process::geteuid().is_root();
    if !is_root {
        skip("files of other users need root");
    }
    is_root
}

/// Gives everything to another user, if we are root, and to a group that may write. Returns the ids.
fn give_away(path: &Path) -> (u32, u32) {
    let can_chown = can_chown();
    for (path, about) in tree(path).into_iter().filter(|(_, about)| !about.is_symlink()) {
        let mode = if about.is_dir() { 0o770 } else { 0o660 };
        fs::set_permissions(&path, Permissions::from_mode(mode)).expect("it is ours");
        if can_chown {
            chown(&path, Some(1234), Some(5678)).expect("root may");
        }
    }
    path.metadata().map(|about| (about.uid(), about.gid())).expect("it exists")
}

fn assert_given_away(path: &Path, (uid, gid): (u32, u32), after: &str) {
    for (path, about) in tree(path).into_iter().filter(|(_, about)| !about.is_symlink()) {
        let mode = if about.is_dir() { 0o770 } else { 0o660 };
        assert_eq!(
            (about.uid(), about.gid(), about.mode() & 0o777),
            (uid, gid, mode),
            "{path:?} after {after}"
        );
    }
}

#[test]
#[ignore = "full tier"]
fn reading_tools_write_nothing() {
    for (engine, end) in
        ENGINES.into_iter().flat_map(|engine| [(engine, Server::kill as fn(&mut _)), (engine, Server::stop)])
    {
        let server = member(engine, end);
        let dir = server.dir.path();
        let data = server.dir.path().join("data");
        // A writer would clean this up.
        fs::create_dir(data.join("member/snap/sled.tmp")).expect("made");
        fs::create_dir(dir.join("tmp")).expect("made");
        let before = fingerprint(&data);
        for (line, expected) in [
            ("$UTL hashkv data", ", 2, -1"),
            ("$UTL recover --dry-run --data-dir data", "data: revision 2,"),
            ("$UTL migrate-v2 --dry-run --data-dir data", "(dry run)"),
            ("ETCDCTL_API=2 $CTL backup --with-v3 --data-dir data --backup-dir copy", ""),
        ] {
            let said = succeeds(dir, &format!("TMPDIR=tmp {line}"));
            assert!(said.contains(expected), "{line} on {engine}: {said}");
            assert_eq!(fingerprint(&data), before, "{line} on {engine}");
        }
        assert_eq!(tree(&dir.join("tmp")).len(), 1, "no copy is left");
    }
}

#[test]
fn a_running_member_is_not_read() {
    let mut server = Server::start_with("http", &["--backend=lmdb"]);
    fails(server.dir.path(), "$UTL hashkv data", "in use");
    server.stop();
    fails(server.dir.path(), "TMPDIR=missing $UTL hashkv data", "set TMPDIR");
}

#[test]
#[ignore = "full tier"]
fn writing_tools_keep_owners_modes_and_links() {
    for engine in ENGINES {
        let server = member(engine, Server::stop);
        let dir = server.dir.path();
        let links = ["data/member/snap/db", "data/member/snap", "data/member/wal"];
        for (link, target) in links.into_iter().zip(["db", "snap", "wal"]) {
            fs::rename(dir.join(link), dir.join(target)).expect("moved");
            symlink(dir.join(target), dir.join(link)).expect("linked");
        }
        let owner = give_away(dir);
        let conversions = ["sled", "lmdb", "bolt"].map(|target| format!("$UTL convert --backend {target}"));
        let others = ["$UTL defrag", "$CTL defrag", "$UTL migrate --force --target-version 3.6"];
        for line in others.into_iter().chain(conversions.iter().map(String::as_str)) {
            succeeds(dir, &format!("{line} --data-dir data"));
            assert_given_away(dir, owner, &format!("{line} on {engine}"));
            assert!(links.iter().all(|link| dir.join(link).is_symlink()), "{line} on {engine}");
        }
        assert_serves(&dir.join("data"));
    }
}

#[test]
fn replaced_database_stays_intact_for_open_readers() {
    for (engine, line) in [("bolt", "defrag"), ("lmdb", "convert --backend bolt")] {
        let server = member(engine, Server::stop);
        let dir = server.dir.path();
        let path = server.dir.path().join("data/member/snap/db");
        let before = fs::read(&path).expect("read");
        let mut held = File::open(&path).expect("opened");
        fs::write(dir.join("other"), "kept").expect("written");
        symlink(dir.join("other"), path.with_file_name("tmp-db")).expect("linked");
        succeeds(dir, &format!("$UTL {line} --data-dir data"));
        let mut after = Vec::new();
        held.read_to_end(&mut after).expect("read");
        assert!(after == before, "{line}");
        assert_eq!(fs::read(dir.join("other")).expect("read"), b"kept");
    }
}

#[test]
fn unsafe_links_and_mounts_are_refused_before_any_change() {
    let server = member("lmdb", Server::stop);
    let dir = server.dir.path();
    let refused = |line: &str, message: &str| {
        let before = fingerprint(dir);
        fails(dir, line, message);
        assert_eq!(fingerprint(dir), before, "{line}");
    };
    let convert = "$UTL convert --backend bolt --data-dir data";
    let mounted = |name: &str, line: &str| {
        format!("unshare -m sh -c 'mount --bind data/member/snap/{name} data/member/snap/{name} && {line}'")
    };
    let can_mount = shell(dir, &mounted("db", "true")).status.success();
    if can_mount {
        refused(&mounted("lmdb", convert), "mount point");
    } else {
        skip("mount points need root");
    }
    succeeds(dir, "mv data/member/snap/lmdb . && ln -s ../../../lmdb data/member/snap/");
    refused(convert, "symbolic link");
    succeeds(dir, "rm data/member/snap/lmdb");
    if can_mount {
        refused(&mounted("db", "$UTL defrag --data-dir data"), "mount point");
    }
    succeeds(dir, "ln -sf unmounted/db data/member/snap/db");
    refused("$UTL defrag --data-dir data", "link to a missing file");
}

#[test]
fn a_superseded_engine_directory_may_be_a_mount_point() {
    let server = member("lmdb", Server::stop);
    let dir = server.dir.path();
    let mounted =
        |line: &str| format!("unshare -m sh -c 'mount --bind volume data/member/snap/lmdb && {line}'");
    // As after a snapshot from the leader.
    succeeds(
        dir,
        "cp -a data/member/snap/lmdb volume && cp -a volume data/member/snap/lmdb.00000000000000ff",
    );
    if !shell(dir, &mounted("true")).status.success() {
        return skip("mount points need root");
    }
    succeeds(dir, &mounted("$UTL defrag --data-dir data"));
    assert_serves(&dir.join("data"));
}

#[test]
fn a_failed_conversion_loses_nothing() {
    let server = member("lmdb", Server::kill);
    let dir = server.dir.path();
    let owner = give_away(dir);
    // The first write beyond 8 KiB kills the process.
    let killed = shell(dir, "ulimit -c 0; ulimit -f 16; $UTL convert --backend sled --data-dir data");
    assert!(!killed.status.success(), "{killed:?}");
    for (path, about) in tree(dir) {
        assert_eq!((about.uid(), about.gid()), owner, "{path:?}");
    }
    assert_serves(&dir.join("data"));
}

#[test]
fn a_saved_snapshot_keeps_link_owner_and_mode() {
    let server = Server::start();
    let dir = server.dir.path().join("backups");
    succeeds(
        server.dir.path(),
        "mkdir -p backups/real && cd backups && echo old >real/s.db && ln real/s.db kept",
    );
    succeeds(&dir, "ln -s real/s.db latest && : >empty && ln empty real/s.db.part");
    let owner = give_away(&dir);
    let save = format!("$CTL --endpoints {} snapshot save latest", server.endpoint());

    // Another save is under way.
    let part = File::open(dir.join("real/s.db.part")).expect("opened");
    rustix::fs::flock(&part, rustix::fs::FlockOperation::LockExclusive).expect("locked");
    fails(&dir, &save, "being written by another process");
    rustix::fs::flock(&part, rustix::fs::FlockOperation::Unlock).expect("unlocked");

    succeeds(&dir, &save);
    assert!(dir.join("latest").is_symlink());
    assert_eq!(fs::read(dir.join("kept")).expect("read"), b"old\n");
    assert_eq!(fs::read(dir.join("empty")).expect("read"), b"");
    assert_given_away(&dir, owner, "a save");
    let before = fingerprint(&dir);
    succeeds(&dir, "$UTL snapshot status real/s.db && $UTL hashkv real/s.db");
    assert_eq!(fingerprint(&dir), before);

    // In a sticky directory like /tmp, the snapshot does not inherit the owner of another user's file.
    if can_chown() {
        succeeds(&dir, &format!("chown 0 real && chmod 1777 real && {save}"));
        let saved = dir.join("real/s.db").metadata().expect("saved");
        assert_eq!((saved.uid(), saved.mode() & 0o777), (0, 0o600));
    }
}

#[test]
#[ignore = "full tier"]
fn a_restore_onto_a_fresh_volume_belongs_to_its_owner() {
    let server = Server::start();
    let dir = server.dir.path();
    server.ctl(&["put", "k", "v"]);
    succeeds(dir, &format!("$CTL --endpoints {} snapshot save s.db", server.endpoint()));
    for engine in ENGINES {
        let volume = dir.join(engine);
        fs::create_dir_all(volume.join("lost+found")).expect("made");
        let owner = give_away(&volume);
        succeeds(dir, &format!("$UTL snapshot restore s.db --backend {engine} --data-dir {engine}"));
        for (path, about) in tree(&volume) {
            assert_eq!((about.uid(), about.gid()), owner, "{path:?}");
        }
        assert!(volume.join("lost+found").is_dir());
        assert_serves(&volume);
    }
    fails(
        dir,
        "mkdir -p used/lost+found used/other; $UTL snapshot restore s.db --data-dir used",
        "not empty",
    );

    fs::create_dir_all(dir.join("above/member")).expect("made");
    let owner = give_away(&dir.join("above/member"));
    succeeds(dir, "$UTL snapshot restore s.db --data-dir above");
    for (path, about) in tree(&dir.join("above/member")) {
        assert_eq!((about.uid(), about.gid()), owner, "{path:?}");
    }

    fs::create_dir(dir.join("apart")).expect("made");
    let owner = give_away(&dir.join("apart"));
    succeeds(dir, "$UTL snapshot restore s.db --data-dir apart --wal-dir logs/new/wal");
    for (path, about) in tree(&dir.join("logs")) {
        assert_eq!((about.uid(), about.gid()), owner, "{path:?}");
    }
}

#[test]
fn a_restore_refuses_a_directory_that_its_member_cannot_write() {
    if !can_chown() {
        return;
    }
    let server = Server::start();
    let dir = server.dir.path();
    succeeds(dir, &format!("$CTL --endpoints {} snapshot save s.db; mkdir new logs", server.endpoint()));
    give_away(&dir.join("new"));
    let restore = "$UTL snapshot restore s.db --data-dir new --wal-dir logs";
    fails(dir, restore, "must be writable by user 1234");
    assert_eq!([tree(&dir.join("new")).len(), tree(&dir.join("logs")).len()], [1, 1]);
    give_away(&dir.join("logs"));
    fails(dir, &format!("mkdir new/member; {restore}"), "must be writable by user 1234");
    let owner = give_away(&dir.join("new"));
    succeeds(dir, restore);
    for (path, about) in tree(&dir.join("logs")) {
        assert_eq!((about.uid(), about.gid()), owner, "{path:?}");
    }
}
