//! Derived defaults, and constraints between settings.

use super::{load, load_file, notices, reason};
use crate::{AutoCompaction, ClusterState, Config, TlsVersion};
use std::{path::PathBuf, time::Duration};

fn good(args: &[&str]) -> Config {
    load(args, &[]).unwrap_or_else(|exit| panic!("{args:?}: {exit:?}"))
}

#[test]
fn no_flags_give_the_default_member() {
    let config = good(&[]);
    assert_eq!(config.member.data_dir, PathBuf::from("default.etcd"));
    assert_eq!(config.cluster.initial, "default=http://localhost:2380");
    assert_eq!(config.listen.client[0].as_str(), "http://localhost:2379");
    assert_eq!(config.cluster.state, ClusterState::New);
    assert_eq!(config.storage.quota_bytes, Some(2 << 30));
    assert_eq!(
        (config.storage.batch_interval, config.storage.batch_limit),
        (Duration::from_millis(100), 10_000)
    );
    assert_eq!(config.storage.compaction_batch_limit, 1000);
    assert_eq!(config.storage.compaction_sleep_interval, Duration::from_millis(10));
    assert_eq!(config.storage.auto_compaction, AutoCompaction::Off);
    assert_eq!(config.limits.watch_progress_interval, Duration::from_secs(600));
    assert_eq!(config.raft.election_ticks(), 10);
    assert_eq!(config.raft.request_timeout(), Duration::from_secs(7));
    assert_eq!(config.security.client.options.min_version, TlsVersion::V12);
    assert_eq!(config.member.backend, "auto");
    assert!(config.listen.cors.is_empty());
    assert_eq!(Config::default().cluster.initial, config.cluster.initial);
}

#[test]
fn automatic_defragmentation_needs_a_percentage_below_100() {
    let thresholds =
        |args: &[&str]| good(args).auto_defrag.map(|config| (config.free_percent, config.free_bytes));
    assert_eq!(thresholds(&[]), None);
    assert_eq!(thresholds(&["--auto-defrag-free-percent=0", "--auto-defrag-free-megabytes=5"]), None);
    assert_eq!(thresholds(&["--auto-defrag-free-percent=99"]), Some((99, 100 << 20)));
    assert_eq!(thresholds(&["--auto-defrag-free-percent=1", "--auto-defrag-free-megabytes=0"]), Some((1, 0)));
    let refusal = |flag| reason(&load(&[flag], &[]).expect_err(flag));
    assert!(refusal("--auto-defrag-free-percent=100").contains("from 0 to 99"));
    assert!(refusal("--auto-defrag-free-megabytes=5").contains("without --auto-defrag-free-percent"));
}

#[test]
fn name_sets_default_data_dir_and_initial_cluster() {
    let config = good(&["--name=abc", "--initial-advertise-peer-urls=http://10.0.0.1:1,http://10.0.0.2:1"]);
    assert_eq!(config.member.data_dir, PathBuf::from("abc.etcd"));
    assert_eq!(config.cluster.initial, "abc=http://10.0.0.1:1,abc=http://10.0.0.2:1");
    assert!(notices(&config).iter().any(|notice| notice == "'data-dir' was empty; using default: abc.etcd"));
    let config = good(&["--name=abc", "--data-dir=d", "--initial-cluster=abc=http://x:1", "--wal-dir=w"]);
    assert_eq!(config.cluster.initial, "abc=http://x:1");
    assert_eq!((config.member.data_dir, config.member.wal_dir), ("d".into(), Some("w".into())));
}

#[test]
fn zero_and_negative_values_behave_as_in_etcd() {
    let config = good(&[
        "--quota-backend-bytes=-1",
        "--backend-batch-limit=-5",
        "--watch-progress-notify-interval=1ms",
        "--warning-unary-request-duration=0s",
        "--grpc-keepalive-interval=-1s",
        "--raft-read-timeout=1s",
        "--self-signed-cert-validity=0",
    ]);
    assert_eq!((config.storage.quota_bytes, config.storage.batch_limit), (None, 10_000));
    assert_eq!(config.limits.watch_progress_interval, Duration::from_millis(100));
    assert_eq!(config.limits.warning_unary_request, Duration::from_millis(300));
    assert_eq!(config.listen.keepalive.interval, Duration::ZERO);
    assert_eq!(config.raft.read_timeout, Duration::from_secs(5));
    assert_eq!(config.security.self_signed_years, 1);
}

fn check_refusals(cases: &[(&[&str], &str)]) {
    for (args, expected) in cases {
        let exit = load(args, &[]).expect_err(expected);
        assert_eq!((exit.code, reason(&exit).as_str()), (1, *expected), "{args:?}");
    }
}

#[test]
fn invalid_addresses_and_timeouts_get_etcd_s_errors() {
    check_refusals(&[
        (&["--heartbeat-interval=0"], "--heartbeat-interval must be >0 (set to 0ms)"),
        (&["--election-timeout=0"], "--election-timeout must be >0 (set to 0ms)"),
        (
            &["--heartbeat-interval=300"],
            "--election-timeout[1000ms] should be at least as 5 times as --heartbeat-interval[300ms]",
        ),
        (
            &["--election-timeout=60000"],
            "--election-timeout[60000ms] is too long, and should be set less than 50000ms",
        ),
        (
            &["--listen-client-urls=http://127.0.0.1:1"],
            "--advertise-client-urls is required when --listen-client-urls is set explicitly",
        ),
        (
            &["--listen-client-urls="],
            "--advertise-client-urls is required when --listen-client-urls is set explicitly",
        ),
        (
            &["--listen-client-urls=http://example.com:1", "--advertise-client-urls=http://a:1"],
            "expected IP in URL for binding (http://example.com:1)",
        ),
        (&["--listen-peer-urls=http://:2380"], "expected IP in URL for binding (http://:2380)"),
        (&["--listen-metrics-urls=http://a:1"], "expected IP in URL for binding (http://a:1)"),
        (
            &["--advertise-client-urls=http://:2379"],
            "--advertise-client-urls \"http://:2379\" must be in the format \"host:port\", \
             \"unix:/path/to/socket\" or \"unixs:/path/to/socket\" (unexpected empty host (http://:2379))",
        ),
        (
            &["--initial-advertise-peer-urls=http://:2380"],
            "--initial-advertise-peer-urls \"http://:2380\" must be \"host:port\" (unexpected empty host \
             (http://:2380))",
        ),
        (
            &["--auto-compaction-mode=foo"],
            "unknown auto-compaction-mode \"foo\"; expected periodic or revision",
        ),
        (&["--auto-compaction-mode=", "--auto-compaction-retention=1"], "undefined auto-compaction-mode"),
        (
            &["--auto-compaction-retention=foo"],
            "error parsing CompactionRetention: time: invalid duration \"foo\"; expected a whole number, or a number with a unit, such as 500ms, 5s, 10m or 24h",
        ),
        (&["--compact-hash-check-time=0s"], "--compact-hash-check-time must be >0 (set to 0s)"),
    ]);
}

#[test]
fn conflicting_features_get_etcd_s_errors() {
    check_refusals(&[
        (&["--discovery-token=t"], "both --discovery-token and --discovery-endpoints must be set"),
        (
            &["--discovery-srv=d", "--initial-cluster=a=http://x:1"],
            "multiple discovery or bootstrap flags are set. Choose one of \"initial-cluster\", \
             \"discovery-endpoints\" or \"discovery-srv\"",
        ),
        (
            &["--feature-gates=LeaseCheckpointPersist=true"],
            "enabling feature gate LeaseCheckpointPersist requires enabling feature gate LeaseCheckpoint",
        ),
        (&["--tls-min-version=TLS1.1"], "unexpected TLS version \"TLS1.1\" (must be one of: TLS1.2, TLS1.3)"),
        (
            &["--tls-min-version=TLS1.3", "--tls-max-version=TLS1.2"],
            "min version (TLS1.3) is greater than max version (TLS1.2)",
        ),
        (
            &["--tls-min-version=TLS1.3", "--cipher-suites=A"],
            "cipher suites cannot be configured when only TLS1.3 is enabled",
        ),
        (&["--logger=capnslog"], "--logger=capnslog is removed in v3.5"),
        (&["--logger=foo"], "unknown logger option \"foo\"; expected zap"),
        (&["--log-format=foo"], "unknown log format: foo, supported values json, console"),
        (&["--log-outputs=default,stderr"], "multi logoutput for \"default\" is not supported yet"),
        (
            &["--log-level=foo"],
            "unrecognized level: \"foo\"; expected debug, info, warn, error, panic or fatal",
        ),
        (
            &["--enable-log-rotation"],
            "--log-outputs requires a single file path when --log-rotate-config-json is defined",
        ),
        (
            &["--enable-distributed-tracing", "--distributed-tracing-sampling-rate=-1"],
            "distributed tracing configurition is not valid: (tracing sampling rate must be positive)",
        ),
    ]);
}

#[test]
fn config_file_keeps_default_advertise_urls() {
    let config = load_file("listen-client-urls: http://127.0.0.1:1\n").expect("this is enough in a file");
    assert_eq!(config.cluster.advertise_client[0].as_str(), "http://localhost:2379");
}

#[test]
fn skipping_verification_of_the_discovery_service_turns_tls_on() {
    let flags = ["--discovery-endpoints=x:1", "--discovery-token=t", "--discovery-insecure-skip-tls-verify"];
    assert!(!good(&flags).cluster.discovery.service.expect("a service is named").insecure_transport);
}

#[test]
fn in_a_file_the_default_cluster_yields_to_discovery() {
    let config = load_file("initial-cluster: default=http://localhost:2380\ndiscovery-srv: example.org\n");
    assert!(config.expect("etcd takes the default for not given").cluster.discovery.is_set());
}

#[test]
fn discovery_flags_are_parsed_and_password_is_redacted() {
    let config =
        good(&["--discovery-endpoints=http://x:1", "--discovery-token=t", "--discovery-password=secret"]);
    let service = config.cluster.discovery.service.expect("a service is named");
    assert_eq!((service.endpoints, service.token), (vec!["http://x:1".to_owned()], "t".to_owned()));
    let all = format!(
        "{:?}",
        good(&["--discovery-endpoints=http://x:1", "--discovery-token=t", "--discovery-password=secret"])
    );
    assert!(!all.contains("secret"), "{all}");
}

#[test]
fn rotation_settings_are_parsed() {
    let rotation = |json: &str| {
        let json = format!("--log-rotation-config-json={json}");
        load(&["--log-outputs=/tmp/etcd.log", "--enable-log-rotation", &json], &[])
    };
    let told =
        rotation("{\"maxsize\": 3, \"maxage\": 2, \"maxbackups\": 1}").expect("a good rule").log.rotation;
    let told = told.map(|rule| (rule.max_bytes, rule.max_age_days, rule.max_backups));
    assert_eq!(told, Some((3 << 20, 2, 1)));
    let default = rotation("{}").expect("defaults are a rule").log.rotation;
    assert_eq!(default.map(|rule| rule.max_bytes), Some(100 << 20));
    for (json, start) in [
        ("{", "improperly formatted log rotation config: "),
        ("{\"maxsize\": true}", "invalid log rotation config: "),
    ] {
        assert!(reason(&rotation(json).expect_err(json)).starts_with(start), "{json}");
    }
}

#[test]
fn the_initial_members_are_validated_for_a_new_cluster() {
    let verify = |args: &[&str]| {
        let config = good(args);
        let members =
            config.cluster.members_for_bootstrap(&config.member.name).map_err(|error| error.to_string())?;
        Ok(members
            .into_iter()
            .map(|(name, urls)| format!("{name}:{}", urls.len()))
            .collect::<Vec<_>>()
            .join(" "))
    };
    let cases: &[(&[&str], Result<&str, &str>)] = &[
        (&[], Ok("default:1")),
        (
            &["--name=a", "--initial-cluster=b=http://x:1,a=http://localhost:2380,,b=http://y:1"],
            Ok("a:1 b:2"),
        ),
        (&["--initial-advertise-peer-urls=http://127.0.0.1:2380"], Ok("default:1")),
        (
            &["--initial-advertise-peer-urls=http://127.0.0.1:9"],
            Err("--initial-cluster has default=http://localhost:2380 but missing from \
                 --initial-advertise-peer-urls=http://127.0.0.1:9 \
                 (resolved urls: \"http://127.0.0.1:9\" != \"http://localhost:2380\")"),
        ),
        (
            &["--initial-advertise-peer-urls=http://localhost:2380,http://127.0.0.1:9"],
            Err("--initial-advertise-peer-urls has http://127.0.0.1:9 but missing from \
                 --initial-cluster=default=http://127.0.0.1:9,default=http://localhost:2380"),
        ),
        (
            &["--initial-cluster=b=http://x:1"],
            Err("couldn't find local name \"default\" in the initial cluster configuration"),
        ),
        (
            &["--initial-cluster=default=http://localhost:2380,b=http://localhost:2380"],
            Err("initial cluster b=http://localhost:2380,default=http://localhost:2380 has duplicate url"),
        ),
        (
            &["--initial-cluster=default=http://x"],
            Err(
                "error setting up initial cluster: URL address does not have the form \"host:port\": http://x; \
                 expected NAME=URL pairs, separated by commas",
            ),
        ),
        (
            &["--initial-cluster=default"],
            Err("error setting up initial cluster: URL scheme must be http, https, unix, or unixs: ; \
                 expected NAME=URL pairs, separated by commas"),
        ),
    ];
    for (args, expected) in cases {
        let expected = expected.map(str::to_owned).map_err(str::to_owned);
        assert_eq!(verify(args), expected, "{args:?}");
    }
}

#[test]
fn client_cert_auth_that_would_admit_strangers_is_refused() {
    let problem =
        |loaded: Result<Config, crate::Exit>| loaded.err().map(|exit| reason(&exit)).unwrap_or_default();
    let pair = "--cert-file=c --key-file=k";
    let peers = |urls: &str| {
        let files = "--peer-cert-file=c --peer-key-file=k --peer-trusted-ca-file=ca";
        format!("--listen-peer-urls={urls} --peer-client-cert-auth {files}")
    };
    for (urls, flags, expected) in [
        (
            "http://10.0.0.1:1",
            format!("{pair} --client-cert-auth --trusted-ca-file=ca"),
            "checks no certificates",
        ),
        (
            "https://10.0.0.1:1",
            "--auto-tls --client-cert-auth --trusted-ca-file=ca".into(),
            "checks no certificates",
        ),
        ("https://127.0.0.1:1", format!("{pair} --client-cert-auth"), "needs --trusted-ca-file"),
        (
            "http://127.0.0.1:1",
            "--listen-peer-urls=https://10.0.0.1:2 --peer-client-cert-auth".into(),
            "needs --peer-trusted",
        ),
        (
            "https://127.0.0.1:1,http://10.0.0.1:2",
            format!("{pair} --client-cert-auth --trusted-ca-file=ca"),
            "connect to http://10.0.0.1:2",
        ),
        ("http://127.0.0.1:1", peers("http://0.0.0.0:2"), "remove --peer-client-cert-auth"),
        ("http://127.0.0.1:1", peers("https://10.0.0.1:2,http://10.0.0.1:3"), "connect to http://10.0.0.1:3"),
        ("http://127.0.0.1:1", peers("https://10.0.0.1:2,http://127.0.0.1:3"), ""),
        ("http://127.0.0.1:1,unix://a:1", "--client-cert-auth".into(), ""),
        (
            "https://10.0.0.1:1,http://10.0.0.1:1",
            format!("{pair} --client-cert-auth --trusted-ca-file=ca"),
            "",
        ),
    ] {
        let line = format!("--listen-client-urls={urls} --advertise-client-urls={urls} {flags}");
        let problem = problem(load(&line.split(' ').collect::<Vec<_>>(), &[]));
        assert!(problem.contains(expected) && problem.is_empty() == expected.is_empty(), "{line}: {problem}");
    }

    let open =
        "listen-client-urls: https://0.0.0.0:1\nclient-transport-security: {cert-file: c, key-file: k}\n";
    for (line, is_refused) in [
        ("client-cert-auth: true", true),
        ("client-transport-securty: {client_cert_auth: true}", true),
        ("security: {client-transport-security: {client-cert-auth: true}}", true),
        ("--- {client-transport-security: {client-cert-auth: true}}", true),
        ("peer-transport-security: {client-cert-auth: true}", false),
        ("client-cert-auth: false", false),
        ("peer-client-cert-auth: true", false),
    ] {
        assert_eq!(
            problem(load_file(&format!("{open}{line}"))).contains(":3 has no effect"),
            is_refused,
            "{line}"
        );
    }
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, open).unwrap();
    let flag = format!("--config-file={}", file.path().display());
    assert!(problem(load(&[&flag, "--client-cert-auth"], &[])).contains("beside a configuration file"));
    assert!(problem(load(&[&flag], &["ETCD_CLIENT_CERT_AUTH=true"])).contains("beside a configuration file"));
    assert_eq!(problem(load(&[&flag], &["ETCD_CLIENT_CERT_AUTH=false"])), "");

    let open = "listen-peer-urls: http://10.0.0.1:1\n";
    assert!(problem(load_file(&format!("{open}peer-client-cert-auth: true"))).contains(":2 has no effect"));
    std::fs::write(&file, open).unwrap();
    assert!(problem(load(&[&flag], &["ETCD_PEER_CLIENT_CERT_AUTH=1"])).contains("peer-transport-security"));
}

#[test]
fn cors_takes_origins_as_browsers_send_them() {
    let flag =
        "--cors=https://a.example,http://[::1],http://b.example:81/,chrome-extension://abc,http://c:80";
    let expected = [
        "chrome-extension://abc",
        "http://[::1]:80",
        "http://b.example:81",
        "http://c:80",
        "https://a.example:443",
    ];
    assert_eq!(Vec::from_iter(load(&[flag], &[]).unwrap().listen.cors), expected);
    for origin in ["null", "a.example", "https://*.example", "https://a.example/page", "http://a:b"] {
        assert!(load(&[&format!("--cors={origin}")], &[]).is_err(), "{origin}");
    }
}

#[test]
fn a_root_password_is_not_ignored_beside_a_file() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "name: m").unwrap();
    let flag = format!("--config-file={}", file.path().display());
    let config = load(&[&flag], &["ETCD_ROOT_PASSWORD=hush", "ETCD_ROOT_PASSWORD_FILE=/password"]).unwrap();
    assert!(!format!("{config:?}").contains("hush"));
    assert_eq!(config.auth.root_password_file, Some("/password".into()));
    assert_eq!(config.auth.root_password.unwrap().expose(), "hush");
    assert!(load(&[], &["ETCD_ROOT_PASSWORD="]).unwrap().auth.root_password.is_none());
}

#[test]
fn a_collector_is_a_grpc_target() {
    let exit =
        load(&["--enable-distributed-tracing", "--distributed-tracing-address=http://a:1"], &[]).unwrap_err();
    assert!(reason(&exit).contains("must be HOST:PORT"));
}
