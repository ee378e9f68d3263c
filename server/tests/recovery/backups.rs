//! The checksum and the compression of a saved snapshot.

use oxetcd_storage_bolt::internal::checksum::{Appender, Verdict, Verifier};
use oxetcd_testkit::{Server, beside};
use std::{
    fs,
    io::{Read, Write},
    process::Command,
};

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
fn compressed_backups_are_read_like_plain_ones() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(&dir.path().join("data"), &[]);
    let run = |program, line: &str| {
        let mut command = Command::new(beside("oxetcd-cli", program));
        command.args(line.split(' ')).current_dir(&dir).env_remove("TMPDIR").output().unwrap()
    };
    let succeeds = |program, line: &str| {
        let output = run(program, line);
        assert!(output.status.success(), "{line}: {output:?}");
        output.stdout
    };
    let etcdctl = |line: &str| {
        succeeds("etcdctl", &format!("--endpoints={} --command-timeout=100s {line}", server.endpoint()))
    };
    // The database is unpacked in several pieces.
    for number in 0..25 {
        etcdctl(&format!("put k{number} {}", "precious".repeat(12_000)));
    }
    let write = |name: &str, bytes: &[u8]| fs::write(dir.path().join(name), bytes).unwrap();
    let readers = ["snapshot status FILE", "hashkv FILE", "export FILE k"];
    for name in ["s.db.zst", "s.db.gz"] {
        etcdctl(&format!("snapshot save {name}"));
        let packed = fs::read(dir.path().join(name)).unwrap();
        let mut plain = Vec::new();
        if name.ends_with("zst") {
            plain = zstd::decode_all(&packed[..]).unwrap();
        } else {
            flate2::read::GzDecoder::new(&packed[..]).read_to_end(&mut plain).unwrap();
        }
        assert!(packed.len() < plain.len() / 10, "{} of {}", packed.len(), plain.len());
        write("plain.db", &plain);
        // The content decides, not the name.
        write("renamed.db", &packed);
        write("plain.db.gz", &plain);
        for reader in readers {
            let expected = succeeds("etcdutl", &reader.replace("FILE", "plain.db"));
            for file in [name, "renamed.db", "plain.db.gz"] {
                assert!(succeeds("etcdutl", &reader.replace("FILE", file)) == expected, "{reader}: {file}");
            }
        }
        succeeds("etcdutl", &format!("snapshot restore {name} --data-dir from/{name} --bump-revision 0"));
        assert_eq!(
            succeeds("etcdutl", &format!("hashkv from/{name}")),
            succeeds("etcdutl", "hashkv plain.db")
        );

        let flipped = |bytes: &[u8], at: usize| [&bytes[..at], &[bytes[at] ^ 1], &bytes[at + 1..]].concat();
        let compressed = |bytes: &[u8]| zstd::encode_all(bytes, 1).unwrap();
        let tar = [&[0; 257][..], b"ustar", &[0; 250], &plain].concat();
        for (bytes, cause) in [
            (packed[..packed.len() / 2].to_vec(), "bad, which may be damaged or truncated"),
            (packed[..packed.len() - 1].to_vec(), "bad, which may be damaged or truncated"),
            (flipped(&packed, packed.len() - 2), "bad, which may be damaged or truncated"),
            (compressed(&plain[..plain.len() / 2]), "bad"),
            (compressed(&tar), "tar archive"),
        ] {
            write("bad", &bytes);
            for reader in readers.into_iter().chain(["snapshot restore FILE --data-dir never"]) {
                let output = run("etcdutl", &reader.replace("FILE", "bad"));
                let stderr = String::from_utf8_lossy(&output.stderr);
                assert!(output.status.code() == Some(1) && output.stdout.is_empty(), "{reader}: {stderr}");
                assert!(stderr.contains(cause) && !stderr.contains("/dev/fd"), "{reader}: {stderr}");
            }
        }
        assert!(!dir.path().join("never").exists());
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
