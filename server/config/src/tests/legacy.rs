//! Settings of etcd 3.5 and 3.6: conflicts with their successors, and removed features.

use super::{load, load_file, notices, reason};
use crate::Config;
use std::time::Duration;

fn good(args: &[&str]) -> Config {
    load(args, &[]).unwrap_or_else(|exit| panic!("{args:?}: {exit:?}"))
}

/// A data directory of a member that has run, as a flag.
fn used_data_dir() -> (tempfile::TempDir, String) {
    let dir = tempfile::tempdir().expect("a temporary folder");
    let wal = dir.path().join("member/wal");
    std::fs::create_dir_all(&wal).expect("the folder is writable");
    std::fs::write(wal.join("0000000000000000-0000000000000000.wal"), "").expect("the folder is writable");
    let flag = format!("--data-dir={}", dir.path().display());
    (dir, flag)
}

#[test]
fn the_flags_of_kubeadm_work() {
    let config = good(&[
        "--experimental-initial-corrupt-check=true",
        "--experimental-watch-progress-notify-interval",
        "5s",
    ]);
    assert_eq!(config.limits.watch_progress_interval, Duration::from_secs(5));
    assert!(config.features.enabled("InitialCorruptCheck"));
}

#[test]
fn the_warning_spells_both_names_as_they_were_given() {
    for (config, expected) in [
        (
            load(&["--experimental-memory-mlock"], &[]),
            "--experimental-memory-mlock is deprecated; use --memory-mlock",
        ),
        (
            load(&[], &["ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK=1"]),
            "ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK is deprecated; use InitialCorruptCheck=true in ETCD_FEATURE_GATES",
        ),
        (
            load_file("experimental-peer-skip-client-san-verification: true"),
            "experimental-peer-skip-client-san-verification is deprecated; use \
             peer-transport-security.skip-client-san-verification",
        ),
    ] {
        let said = notices(&config.expect(expected));
        assert!(said.iter().any(|notice| notice.starts_with(expected)), "{said:?}");
    }
}

#[test]
fn an_old_and_a_new_name_conflict_as_in_3_6() {
    let flags = "cannot set --experimental-memory-mlock and --memory-mlock at the same time, please use --memory-mlock only";
    let gate = "cannot specify both flags: --experimental-initial-corrupt-check=true and \
                --feature-gates=InitialCorruptCheck=false at the same time, please just use \
                --feature-gates=InitialCorruptCheck=false";
    let unary = "both --experimental-warning-unary-request-duration and --warning-unary-request-duration flags are \
                 set. Use only --warning-unary-request-duration";
    for (loaded, expected) in [
        (load(&["--experimental-memory-mlock", "--memory-mlock"], &[]), flags),
        (load(&["--memory-mlock"], &["ETCD_EXPERIMENTAL_MEMORY_MLOCK=false"]), flags),
        (load_file("memory-mlock: false\nexperimental-memory-mlock: true"), flags),
        (
            load(&["--experimental-initial-corrupt-check", "--feature-gates=InitialCorruptCheck=false"], &[]),
            gate,
        ),
        (
            load_file("experimental-initial-corrupt-check: true\nfeature-gates: InitialCorruptCheck=false"),
            gate,
        ),
        (
            load(
                &["--experimental-warning-unary-request-duration=1s", "--warning-unary-request-duration=2s"],
                &[],
            ),
            unary,
        ),
    ] {
        assert_eq!(reason(&loaded.expect_err(expected)), expected);
    }
    let shadowed = load(&["--experimental-memory-mlock"], &["ETCD_EXPERIMENTAL_MEMORY_MLOCK=true"]);
    assert!(shadowed.expect_err("flag and variable").log[0].message.contains("is shadowed"));
    for [old, new] in [["0s", "2s"], ["2s", "0s"]] {
        let old = format!("--experimental-warning-unary-request-duration={old}");
        let config = good(&[&old, &format!("--warning-unary-request-duration={new}")]);
        assert_eq!(config.limits.warning_unary_request, Duration::from_secs(2));
    }
    let config = load_file("feature-gates: AllAlpha=false\nexperimental-initial-corrupt-check: true");
    assert!(config.expect("a stage is no name").features.enabled("InitialCorruptCheck"));
}

#[test]
fn legacy_and_new_setting_may_both_be_given_as_in_3_7() {
    let skip = "ETCD_EXPERIMENTAL_PEER_SKIP_CLIENT_SAN_VERIFICATION=true";
    let config = load(&["--peer-skip-client-san-verification"], &[skip]).expect("both skip the check");
    assert!(!config.security.peer.options.check_caller_address);
    let said = notices(&config);
    assert!(said.iter().any(|notice| notice.contains("VERIFICATION has no effect")), "{said:?}");
    for loaded in [
        load(&["--feature-gates=LeaseCheckpoint=true"], &["ETCD_EXPERIMENTAL_ENABLE_LEASE_CHECKPOINT=1"]),
        load_file("experimental-enable-lease-checkpoint: true\nfeature-gates: LeaseCheckpoint=true"),
    ] {
        assert!(loaded.expect("both enable the feature gate").features.enabled("LeaseCheckpoint"));
    }
}

#[test]
fn an_empty_allowed_name_gets_a_warning() {
    for name in ["client-cert-allowed-hostname", "peer-cert-allowed-hostname", "peer-cert-allowed-cn"] {
        for (value, expected) in [("", true), ("a", false)] {
            let said = notices(&good(&[&format!("--{name}={value}")]));
            let warns = said.iter().any(|notice| notice.starts_with(&format!("an empty --{name}")));
            assert_eq!(warns, expected, "{said:?}");
        }
    }
}

#[test]
fn go_field_names_and_yaml_keys_have_etcd_precedence() {
    let both = "PeerTLSInfo: {AllowedCN: a}\npeer-transport-security: {allowed-cn: [b]}";
    assert!(reason(&load_file(both).expect_err(both)).contains(":1: cannot set PeerTLSInfo.AllowedCN and"));
    let both = "ListenPeerUrls: [{Scheme: http, Host: '0.0.0.0:1'}]\nlisten-peer-urls: http://127.0.0.1:2";
    assert_eq!(load_file(both).expect(both).listen.peer[0].as_str(), "http://127.0.0.1:2");
    assert!(reason(&load_file("ListenClientUrls: []").expect_err("no listener")).contains("not supported"));
}

#[test]
fn values_that_change_nothing_are_accepted() {
    good(&["--proxy=off", "--discovery=", "--experimental-enable-v2v3=", "--auto-compaction-mode="]);
    good(&["--experimental-enable-v2v3=/v2", "--enable-v2=false"]);
    for off in ["proxy: false", "proxy: Off", "proxy: no"] {
        load_file(off).expect(off);
    }
    load_file("proxy: true").expect_err("there is no v2 proxy");
    // As in the sample file of 3.5.
    let sample = "discovery:\ndiscovery-fallback: 'proxy'\ndiscovery-proxy:\nproxy: off\nproxy-read-timeout: 0\n\
                  PeerTLSInfo: {CipherSuites: [], EmptyCN: false, AllowedCN: ''}\ngrpc-additional-server-options:";
    let config = load_file(sample).expect("nothing is asked for");
    assert!(config.security.peer.options.allowed_cns.is_empty());
}

#[test]
fn v2_discovery_is_accepted_only_once_the_member_has_data() {
    let (_dir, used) = used_data_dir();
    let flag = "--discovery=http://127.0.0.1:1/token";
    good(&[&used, flag, "--discovery-fallback=proxy"]);
    let refused = reason(&load(&[&format!("{used}/new"), flag], &[]).expect_err("it would bootstrap alone"));
    assert!(refused.contains("--discovery-endpoints"), "{refused}");
}

#[test]
fn the_stage_of_v2_deprecation_decides_the_default_of_the_v2_api() {
    let (_dir, used) = used_data_dir();
    assert!(good(&[&used, "--v2-deprecation=not-yet"]).listen.v2);
    assert!(good(&["--enable-v2", "--v2-deprecation=not-yet"]).listen.v2);
    assert!(!good(&["--v2-deprecation=gone"]).listen.v2);
    assert!(good(&["--enable-v2", "--v2-deprecation=write-only"]).listen.v2);
}
