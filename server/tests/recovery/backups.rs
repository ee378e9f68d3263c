//! The checksum of a saved snapshot.

use oxetcd_storage_bolt::internal::checksum::{Appender, Verdict, Verifier};
use oxetcd_testkit::{Server, beside};
use std::{fs, io::Write, process::Command};

#[test]
fn status_refuses_damaged_backups() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(&dir.path().join("data"), &[]);
    let run = |program, line: &str| {
        Command::new(beside("oxetcd-cli", program)).args(line.split(' ')).current_dir(&dir).output().unwrap()
    };
    for line in ["put k precious", "snapshot save s.db"] {
        let line = format!("--endpoints={} --command-timeout=100s {line}", server.endpoint());
        assert!(run("etcdctl", &line).status.success());
    }
    let whole = fs::read(dir.path().join("s.db")).unwrap();
    let flipped = |at: usize| [&whole[..at], &[whole[at] ^ 1], &whole[at + 1..]].concat();
    let damaged = [
        ("a value", flipped(whole.windows(8).position(|bytes| bytes == b"precious").unwrap())),
        ("padding", flipped(2000)),
        ("the checksum", flipped(whole.len() - 1)),
        ("truncated", whole[..whole.len() - 10].to_vec()),
        ("a byte appended", [&whole[..], b"\n"].concat()),
        ("a sector appended", [&whole[..], &[0; 512]].concat()),
    ];
    for program in ["etcdutl", "etcdctl"] {
        let status = |bytes: &[u8]| {
            fs::write(dir.path().join("s.db"), bytes).unwrap();
            run(program, "snapshot status s.db")
        };
        let sound = status(&whole);
        assert!(sound.status.success(), "{sound:?}");
        assert_eq!(status(&whole[..whole.len() - 32]), sound, "a plain database");
        for (damage, bytes) in &damaged {
            let output = status(bytes);
            assert!(output.status.code() == Some(1) && output.stdout.is_empty(), "{damage}: {output:?}");
            assert!(
                String::from_utf8_lossy(&output.stderr).contains("s.db is damaged"),
                "{damage}: {output:?}"
            );
        }
    }
}

#[test]
fn streams_are_verified_in_chunks_of_any_size() {
    let mut appender = Appender::new(Vec::new());
    appender.write_all(&[7; 512]).unwrap();
    let snapshot = appender.finish().unwrap();
    for chunk_bytes in 1..=snapshot.len() {
        let mut verifier = Verifier::default();
        for chunk in snapshot.chunks(chunk_bytes) {
            verifier.update(chunk);
        }
        assert_eq!(verifier.finish(), Verdict::Valid, "{chunk_bytes}");
    }
}
