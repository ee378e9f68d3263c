//! Flags that name a directory take it in every spelling, and no program deletes a file that it did not make.

use super::files::{fails, succeeds};
use oxetcd_testkit::Server;
use std::{fs, path::Path};

/// How to prepare the directory `@`, and how to name it.
const SPELLINGS: [(&str, &str); 6] = [
    ("true", "@/"),
    ("true", "./@/."),
    ("true", "deep/er//@//"),
    ("mkdir -p @/lost+found", "@"),
    ("mkdir -p @.real/lost+found; ln -s @.real @", "@"),
    ("mkdir -p @.real; ln -s @.real @", "@/"),
];

fn serve(dir: &Path, data_dir: &str, flags: &[&str], command: &str) -> String {
    let mut etcd = Server::command(Path::new(data_dir), flags);
    etcd.current_dir(dir);
    let server = Server::launch(etcd).unwrap_or_else(|exited| panic!("{data_dir} {flags:?}: {exited:?}"));
    let printed = succeeds(dir, &format!("export ETCDCTL_ENDPOINTS={}; {command}", server.endpoint()));
    assert!(server.terminate().success());
    printed
}

#[test]
#[ignore = "full tier"]
fn every_spelling_names_the_same_directory() {
    for (setup, spelling) in SPELLINGS {
        let dir = tempfile::tempdir().expect("a folder");
        let dir = dir.path();
        let names = ["data", "wal", "data2", "wal2", "data3", "wal3", "data4"];
        let [data, wal, restored, restored_wal, backup, backup_wal, whole] = names.map(|name| {
            succeeds(dir, &setup.replace('@', name));
            spelling.replace('@', name)
        });
        serve(dir, &data, &["--wal-dir", &wal], "$CTL put k v && $CTL snapshot save s.db");
        let backup_flags = format!("--with-v3 --backup-dir {backup} --backup-wal-dir {backup_wal}");
        for line in [
            format!("$UTL snapshot restore s.db --data-dir {restored} --wal-dir {restored_wal}"),
            format!("ETCDCTL_API=2 $CTL backup --data-dir {data} --wal-dir {wal} {backup_flags}"),
            format!("$UTL snapshot restore s.db --data-dir {whole}"),
            format!("$UTL defrag --data-dir {whole}"),
            format!("$UTL recover --dry-run --data-dir {whole}"),
            format!("$UTL migrate --target-version 3.6 --data-dir {whole}"),
            format!("$UTL convert --backend lmdb --data-dir {whole}"),
        ] {
            succeeds(dir, &line);
        }
        for (data, wal) in [(&data, &wal), (&restored, &restored_wal), (&backup, &backup_wal)] {
            assert_eq!(serve(dir, data, &["--wal-dir", wal, "--force-new-cluster"], "$CTL get k"), "k\nv\n");
        }
        for path in names.map(|name| dir.join(name)) {
            assert_eq!(path.is_symlink(), setup.contains("ln -s"), "{path:?}");
            assert_eq!(path.join("lost+found").exists(), setup.contains("lost+found"), "{path:?}");
        }
    }
}

#[test]
#[ignore = "full tier"]
fn unrelated_files_are_kept() {
    let dir = tempfile::tempdir().expect("a folder");
    let dir = dir.path();
    let files = [
        "wal/a/b",
        "wal/0.tmp",
        "wal/2.tmp/a",
        "wal.tmp/a",
        "wal2/1.tmp",
        "wal2/a",
        "wal2.tmp/a",
        "data/member/snap/tmp-notes",
        "data/member/snap/db.tmp.bak",
        "data/member/snap/db.tmp.20261228",
        "data/member/snap/tmp20261228",
        "data/member/snap/tmp2026-12",
        "data/member/snap/0.snap.db",
        "s.db.part",
        "a:1",
    ];
    for file in files {
        succeeds(dir, &format!("mkdir -p $(dirname {file}); echo mine >{file}"));
    }
    serve(dir, "data", &["--wal-dir=wal"], "$CTL snapshot save s.db");
    // Temporary files left by killed programs are deleted.
    let leftovers = "t.db.part wal/1.tmp wal/3.tmp data/member/snap/tmp-db";
    succeeds(
        dir,
        "head -c 99 s.db | tee t.db.part >data/member/snap/tmp-db; : >wal/1.tmp; head -c 99 wal/*.wal >wal/3.tmp",
    );
    serve(dir, "data", &["--wal-dir=wal"], "$CTL snapshot save t.db");
    assert_eq!(succeeds(dir, &format!("ls {leftovers} *.oxetcd || true")), "");
    fails(dir, "$UTL snapshot restore s.db --data-dir new --wal-dir wal", "exists");
    fails(dir, "$UTL snapshot restore s.db --data-dir new --wal-dir wal2 --backend memory", "memory");
    succeeds(dir, "$UTL snapshot restore s.db --data-dir new --wal-dir wal2");
    let mut on_socket = Server::command(Path::new("other"), &["--listen-peer-urls=unix://a:1"]);
    on_socket.current_dir(dir);
    assert!(Server::launch(on_socket).is_err_and(|exited| exited.output.contains("a:1")));
    for file in files {
        assert_eq!(fs::read_to_string(dir.join(file)).expect(file), "mine\n");
    }
}

#[test]
#[ignore = "full tier"]
fn a_restore_takes_volumes_inside_the_data_directory() {
    let dir = tempfile::tempdir().expect("a folder");
    let dir = dir.path();
    serve(dir, "data", &[], "$CTL put k v && $CTL snapshot save s.db");
    for (name, volume) in [("a", "a/member/lost+found"), ("b", "b/member/wal/lost+found")] {
        let restore = format!("$UTL snapshot restore s.db --data-dir {name}");
        let before = succeeds(dir, &format!("mkdir -p {volume}; find {name}"));
        fails(dir, &format!("{restore} --backend memory"), "memory");
        assert_eq!(succeeds(dir, &format!("find {name}")), before);
        succeeds(dir, &restore);
        fails(dir, &restore, "not empty");
        assert_eq!(serve(dir, name, &[], "$CTL get k"), "k\nv\n");
        assert!(dir.join(volume).is_dir());
    }
}
