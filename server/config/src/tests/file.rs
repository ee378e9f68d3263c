//! The configuration file: etcd's keys, and errors with line and key.

use super::{load, load_file, notices, reason};
use crate::{AutoCompaction, Config};
use std::{path::PathBuf, time::Duration};

fn good(text: &str) -> Config {
    load_file(text).unwrap_or_else(|exit| panic!("{text:?}: {exit:?}"))
}

#[test]
fn all_kinds_of_values_are_read() {
    let config = good(
        "name: 'n1'\n\
         data-dir: /var/lib/etcd # a comment\n\
         max-txn-ops: 256\n\
         quota-backend-bytes: -1\n\
         backend-batch-interval: 50000000\n\
         pre-vote: off\n\
         listen-client-urls: http://127.0.0.1:1, http://127.0.0.1:2\n\
         advertise-client-urls: http://127.0.0.1:1\n\
         log-outputs: [stdout, stderr, stdout]\n\
         cipher-suites: [B, A]\n\
         auto-compaction-retention: \"1\"\n\
         host-whitelist: b,a\n\
         feature-gates: AllAlpha=true,LeaseCheckpointPersist=true\n\
         socket-options:\n  reuse-port: true\n\
         client-transport-security:\n  cert-file: c.pem\n  client-cert-auth: true\n\
         peer-transport-security: {allowed-cn: [x, y], auto-tls: true}\n\
         ClientTLSInfo: {CRLFile: r.pem}\n",
    );
    assert_eq!(config.member.name, "n1");
    assert_eq!(config.member.data_dir, PathBuf::from("/var/lib/etcd"));
    assert_eq!((config.limits.max_txn_ops, config.storage.quota_bytes), (256, None));
    assert_eq!(config.storage.batch_interval, Duration::from_millis(50));
    assert!(!config.raft.pre_vote && config.listen.socket.reuse_port);
    assert_eq!(config.listen.client.len(), 2);
    assert_eq!(config.log.outputs.len(), 2);
    assert_eq!(config.security.cipher_suites, ["B", "A"]);
    assert_eq!(config.storage.auto_compaction, AutoCompaction::Periodic(Duration::from_secs(3600)));
    assert!(config.listen.host_whitelist.contains("a") && config.features.enabled("LeaseCheckpoint"));
    assert_eq!(config.security.client.options.cert_file, Some(PathBuf::from("c.pem")));
    assert_eq!(config.security.client.options.crl_file, Some(PathBuf::from("r.pem")));
    assert!(config.security.client.options.client_cert_auth && config.security.peer.auto_tls);
    assert_eq!(config.security.peer.options.allowed_cns, ["x", "y"]);
}

#[test]
fn keys_without_a_value_keep_their_defaults() {
    let config = good(
        "name:\ndata-dir: ~\ncors:\nclient-transport-security:\npeer-transport-security:\n  cert-file:\n",
    );
    assert_eq!(
        (config.member.name.as_str(), config.member.data_dir),
        ("default", PathBuf::from("default.etcd"))
    );
    for text in ["", "# nothing\n", "---\n# nothing\n", "\n\n"] {
        assert_eq!(good(text).member.name, "default", "{text:?}");
    }
}

#[test]
fn first_document_and_last_duplicate_key_win() {
    assert_eq!(good("name: a\n---\nname: b\n").member.name, "a");
    let config = good("name: a\nname: b\n");
    assert_eq!(config.member.name, "b");
    assert!(
        notices(&config).iter().any(|notice| notice.contains("duplicate key") && notice.ends_with(": name"))
    );
    assert_eq!(good("NAME: c\n").member.name, "c", "case is of no account, as in etcd");
}

#[test]
fn a_file_excludes_flags_and_variables() {
    let dir = tempfile::tempdir().expect("a temporary folder");
    let path = dir.path().join("conf.yml");
    std::fs::write(&path, "max-txn-ops: 7\n").expect("the folder is writable");
    let path = path.to_str().expect("the folder has a plain name");
    for (args, env) in [
        (vec!["--config-file", path, "--name=x"], vec!["ETCD_NAME=y".to_owned()]),
        (vec!["--name=x"], vec!["ETCD_NAME=y".to_owned(), format!("ETCD_CONFIG_FILE={path}")]),
    ] {
        let env: Vec<&str> = env.iter().map(String::as_str).collect();
        let config = load(&args, &env).expect("the file alone counts");
        assert_eq!((config.member.name.as_str(), config.limits.max_txn_ops), ("default", 7));
        assert!(notices(&config).iter().any(|notice| notice.starts_with("loaded server configuration")));
    }
    assert_eq!(load(&["--config-file", path, "--nope"], &[]).expect_err("an unknown flag").code, 2);
}

#[test]
fn errors_name_file_line_and_key() {
    let cases = [
        (
            "name: a\nheartbeat-interval: abc\n",
            ":2: heartbeat-interval: expected a non-negative integer, found \"abc\"",
        ),
        (
            "heartbeat-interval: \"200\"\n",
            ":1: heartbeat-interval: expected a non-negative integer, found \"200\"",
        ),
        (
            "heartbeat-interval: -1\n",
            ":1: heartbeat-interval: expected a non-negative integer, found the number -1",
        ),
        (
            "heartbeat-interval: 1.5\n",
            ":1: heartbeat-interval: expected a non-negative integer, found the number 1.5",
        ),
        (
            "max-concurrent-streams: 5000000000\n",
            ":1: max-concurrent-streams: expected a non-negative integer, found the number 5000000000",
        ),
        (
            "backend-batch-interval: ten\n",
            ":1: backend-batch-interval: expected a duration such as 40s, or an integer of nanoseconds, found \"ten\"",
        ),
        ("pre-vote: 1\n", ":1: pre-vote: expected true or false, found the number 1"),
        ("pre-vote: maybe\n", ":1: pre-vote: expected true or false, found \"maybe\""),
        ("name: true\n", ":1: name: expected a quoted string, found true"),
        ("name: [a]\n", ":1: name: expected a quoted string, found a list"),
        ("name: a\nlog-outputs: stderr\n", ":2: log-outputs: expected a list, found \"stderr\""),
        (
            "listen-peer-urls: http://x\n",
            ":1: listen-peer-urls: invalid value \"http://x\": URL address does not have the form \"host:port\": http://x; \
             expected URLs of the form http://HOST:PORT, separated by commas",
        ),
        (
            "feature-gates: Foo=true\n",
            ":1: feature-gates: invalid value \"Foo=true\": unrecognized feature gate: Foo; expected `Name=true,...`",
        ),
        (
            "initial-cluster-state: foo\n",
            ":1: initial-cluster-state: invalid value \"foo\": invalid value; expected one of new, existing",
        ),
    ];
    for (text, expected) in cases {
        let exit = load_file(text).expect_err(text);
        let reason = reason(&exit);
        assert_eq!(exit.code, 1, "{text:?}");
        assert!(
            reason.ends_with(&format!("conf.yml{expected}")),
            "{text:?} gave {reason:?}, not {expected:?}"
        );
    }
}

#[test]
fn file_without_a_mapping_is_refused_without_its_content() {
    for (text, kind) in [
        ("-----BEGIN PRIVATE KEY-----\nc2VjcmV0\n-----END PRIVATE KEY-----\n", "a string"),
        ("ETCD_NAME=a\nPGPASSWORD=secret\n", "a string"),
        ("123456\n", "a number"),
        ("yes\n", "a boolean"),
        ("- secret\n", "a list"),
    ] {
        let reason = reason(&load_file(text).expect_err(text));
        let expected = format!("conf.yml:1: expected a mapping of keys to values, found {kind}");
        assert!(reason.ends_with(&expected), "{reason}");
    }
}

#[test]
fn unknown_keys_get_a_warning_and_have_no_effect() {
    let cases = [
        ("nope: 1\n", ":1: unknown key \"nope\""),
        ("name: a\n\nnope: 1\n", ":3: unknown key \"nope\""),
        (
            "name: a\nclient-transport-security:\n  cert-file: x\n  nope: 1\n",
            ":4: unknown key \"client-transport-security.nope\"",
        ),
        (
            "name: a\ncert-file: x\n",
            ":2: unknown key \"cert-file\": its key in a file is client-transport-security.cert-file",
        ),
        (
            "raft-read-timeout: 1\n",
            ":1: unknown key \"raft-read-timeout\": it is available only as a command-line flag",
        ),
        (
            "quota_backend_bytes: 1\n",
            ":1: unknown key \"quota_backend_bytes\": did you mean quota-backend-bytes?",
        ),
        (
            "hartbeat-interval: [1, {a: b}]\n",
            ":1: unknown key \"hartbeat-interval\": did you mean heartbeat-interval?",
        ),
    ];
    for (text, expected) in cases {
        let text = format!("{text}max-txn-ops: 7\n");
        let config = good(&text);
        assert_eq!(config.limits.max_txn_ops, 7, "{text:?}: what stands behind it counts");
        let told = notices(&config).into_iter().filter(|notice| notice.ends_with(expected)).count();
        assert_eq!(told, 1, "{text:?}: {:?}", notices(&config));
    }
    let config = good("a: 1\nname: x\nb: 1\nname: y\n");
    let told: Vec<String> =
        notices(&config).into_iter().filter(|notice| notice.contains("conf.yml:")).collect();
    assert!(matches!(&told[..], [a, b] if a.contains(":1: ") && b.contains(":3: ")), "{told:?}");
    assert_eq!(notices(&config).iter().filter(|notice| notice.contains("duplicate key")).count(), 1);
}

#[test]
fn utf8_and_utf16_files_are_decoded() {
    let text = "name: m\nmax-txn-ops: 7\n# \u{e9}\n";
    let wide = |unit: fn(u16) -> [u8; 2]| -> Vec<u8> {
        std::iter::once(0xfeff).chain(text.encode_utf16()).flat_map(unit).collect()
    };
    let marked = format!("\u{feff}{text}").into_bytes();
    for bytes in [text.as_bytes().to_vec(), marked, wide(u16::to_le_bytes), wide(u16::to_be_bytes)] {
        let settings =
            crate::file::parse(Default::default(), &bytes, "conf.yml", &mut Vec::new()).expect("a good file");
        assert_eq!(
            (settings.get(&crate::all::NAME), settings.get(&crate::all::MAX_TXN_OPS)),
            ("m".to_owned(), 7),
            "{bytes:?}"
        );
    }
    let refused =
        crate::file::parse(Default::default(), b"name: \xff\n", "conf.yml", &mut Vec::new()).map(drop);
    assert!(refused.is_err_and(|error| error.to_string().contains("not text in UTF-8")));
}

#[test]
fn content_after_an_early_end_of_the_document_is_an_error() {
    // The first key is indented one column more than the others, which ends the document after it.
    let reason = reason(&load_file(" name: m\nmax-txn-ops: 7\n").expect_err("half a file"));
    assert!(reason.contains("conf.yml:2: "), "{reason}");
    let config = good("name: a\n---\nname: b\n");
    assert!(notices(&config).iter().any(|notice| notice.starts_with("only the first YAML document")));
}

#[test]
fn numbers_and_times_are_read_as_go_reads_them() {
    let config = good(
        "quota-backend-bytes: 8_000_000_000\nmax-txn-ops: 0x10\nheartbeat-interval: 0144\n\
         backend-batch-interval: 50ms\nwarning-apply-duration: 1_000_000\n",
    );
    assert_eq!((config.storage.quota_bytes, config.limits.max_txn_ops), (Some(8_000_000_000), 16));
    assert_eq!((config.raft.heartbeat_ms, config.storage.batch_interval), (100, Duration::from_millis(50)));
    assert_eq!(config.limits.warning_apply, Duration::from_millis(1));
}

#[test]
fn syntax_errors_name_their_line() {
    let cases = [
        ("name: a\n  b: c\n", 2),
        ("name: a\nlog-outputs: [\n", 3),
        ("name: a\n\tb: c\n", 2),
        ("- a\n", 1),
        ("just a word\n", 1),
        ("client-transport-security: 3\n", 1),
        ("name: {a: b}\n", 1),
        ("name: a\nname: !!binary eA==\n? [a]\n: b\n", 3),
    ];
    for (text, line) in cases {
        let reason = reason(&load_file(text).expect_err(text));
        assert!(reason.contains(&format!("conf.yml:{line}: ")), "{text:?} gave {reason:?}");
    }
}

#[test]
fn a_no_break_space_is_named_though_the_error_is_in_the_next_line() {
    let reason = reason(&load_file("name:\u{a0}a\nwal-dir: w\n").expect_err("no key"));
    assert!(reason.contains(":2: ") && reason.contains("no-break space"), "{reason}");
}

#[test]
fn a_missing_file_is_named() {
    let exit = load(&["--config-file=/nowhere/conf.yml"], &[]).expect_err("no such file");
    assert_eq!(reason(&exit), "open /nowhere/conf.yml: no such file or directory");
}

proptest::proptest! {
    #[test]
    fn arbitrary_bytes_never_panic(bytes in proptest::collection::vec(proptest::num::u8::ANY, 0..64)) {
        let _ = crate::file::parse(Default::default(), &bytes, "conf.yml", &mut Vec::new());
    }

    #[test]
    fn yaml_like_text_never_panics(
        lines in proptest::collection::vec("( {0,2}|- )?(name|pre-vote|socket-options|log-outputs|&a|\\*a|\\?)?:? ?[\\[\\]{}&*!|>'\"#%@`a1.~-]{0,6}", 0..6)
    ) {
        let _ = crate::file::parse(Default::default(), lines.join("\n").as_bytes(), "conf.yml", &mut Vec::new());
    }
}
