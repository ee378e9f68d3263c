//! Startup, `check-config` and `check-move` give the same warnings about settings that are not in effect.

use crate::{
    access::pki::{Pki, subject},
    support::{Server, run},
};
use oxetcd_testkit::{poll, server_program};
use std::{fs, path::Path, process::Command, time::Duration};

const EXPIRY: &str = "oxetcd_tls_certificate_expiry_timestamp_seconds";
const DAY_S: i64 = 86_400;

/// The output of a check of the member that [`Server::start`] would start with `flags`.
fn check(name: &str, data_dir: &Path, flags: &[&str]) -> String {
    let member = Server::command(data_dir, flags);
    let arguments = member.get_args().map(|argument| argument.to_str().unwrap());
    run(&[name].into_iter().chain(arguments).collect::<Vec<_>>()).output
}

/// Stops a member, and returns its whole log.
fn stop(server: &Server) -> String {
    server.process().terminate();
    server.process().log()
}

/// The output of a startup, of `check-config` and of `check-move`.
fn outputs(data_dir: &Path, flags: &[&str]) -> [String; 3] {
    let log = stop(&Server::start(data_dir, flags));
    [log, check("check-config", data_dir, flags), check("check-move", data_dir, flags)]
}

#[test]
fn flags_and_variables_beside_a_configuration_file_are_named() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("etcd.yml");
    let urls = ["listen-client-urls", "advertise-client-urls", "listen-peer-urls"];
    let urls = urls.map(|key| format!("{key}: http://127.0.0.1:0\n")).concat();
    fs::write(&file, format!("data-dir: {}\n{urls}", dir.path().join("data").display())).unwrap();
    let command = |check: Option<&str>| {
        let mut command = Command::new(server_program());
        command.args(check).arg("--config-file").arg(&file).arg("--force-new-cluster");
        command.env("ETCD_DISCOVERY_PASSWORD", "secret").env("ETCD_NAME", "");
        command
    };
    let log = stop(&Server::launch(command(None)).unwrap());
    let checked = String::from_utf8(command(Some("check-config")).output().unwrap().stdout).unwrap();
    for output in [log, checked] {
        assert!(output.contains("--force-new-cluster is ignored"), "{output}");
        assert!(output.contains("ETCD_DISCOVERY_PASSWORD is ignored"), "{output}");
        assert_eq!(output.matches(" is ignored because").count(), 2, "{output}");
        assert!(!output.contains("secret"), "{output}");
    }
}

#[test]
fn a_member_that_was_restored_without_names_refuses_flags_that_name_several() {
    let dir = tempfile::tempdir().unwrap();
    let [original, restored] = ["original", "restored"].map(|name| dir.path().join(name));
    stop(&Server::start(&original, &[]));
    let mut restore = Command::new(server_program().with_file_name("etcdutl"));
    restore
        .args(["snapshot", "restore", "--skip-hash-check", "--data-dir"])
        .arg(&restored)
        .arg(original.join("member/snap/db"));
    assert!(restore.output().unwrap().status.success());
    let several = "--initial-cluster=default=http://localhost:2380,other=http://127.0.0.1:3";
    let command = Server::command(&restored, &[several]);
    let refused =
        run(&command.get_args().map(|argument| argument.to_str().unwrap()).collect::<Vec<_>>()).output;
    assert!(refused.contains("was restored without --initial-cluster"), "{refused}");
    // Once it has served alone, it may be the first member of a cluster that grows.
    stop(&Server::start(&restored, &[several, "--force-new-cluster"]));
    stop(&Server::start(&restored, &[several]));
}

#[test]
#[ignore = "full tier"]
fn settings_that_contradict_the_stored_member_list_are_reported() {
    const MOVED: &str = "is http://127.0.0.1:2, but peers use http://127.0.0.1:1 from the member list";
    const ALONE: &str = "--initial-cluster names 2 members, but the stored member list has only this one";
    let dir = tempfile::tempdir().unwrap();
    let original =
        ["--initial-advertise-peer-urls=http://127.0.0.1:1", "--initial-cluster=default=http://127.0.0.1:1"];
    let moved = ["--initial-advertise-peer-urls=http://127.0.0.1:2"];
    let with_peer = ["--initial-cluster=default=http://127.0.0.1:1,other=http://127.0.0.1:3"];
    for (flags, expected) in
        [(&original[..], None), (&[], None), (&moved, Some(MOVED)), (&with_peer, Some(ALONE))]
    {
        for output in outputs(dir.path(), flags) {
            assert!(expected.is_none_or(|warning| output.contains(warning)), "{flags:?}: {output}");
            let warnings =
                ["from the member list", "stored member list"].map(|text| output.matches(text).count());
            assert_eq!(
                warnings.iter().sum::<usize>(),
                usize::from(expected.is_some()),
                "{flags:?}: {output}"
            );
        }
    }
}

#[test]
#[ignore = "full tier"]
fn a_certificate_is_reported_from_30_days_before_its_expiry() {
    if !oxetcd_testkit::require_program("openssl", &["version"]) {
        return;
    }
    let pki = Pki::new();
    let cert = pki.text("short.crt");
    let key = pki.text("short.key");
    for (days, is_reported) in [("29", true), ("31", false)] {
        let mut openssl = Command::new("openssl");
        openssl
            .args("req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=short".split(' '));
        assert!(
            openssl.args(["-days", days, "-out", &cert, "-keyout", &key]).output().unwrap().status.success()
        );
        for output in outputs(&pki.path("data"), &["--peer-cert-file", &cert, "--peer-key-file", &key]) {
            let warning = format!("CN=short in --peer-cert-file {cert} expires soon");
            assert_eq!(output.contains(&warning), is_reported, "{days} days: {output}");
        }
    }
}

#[test]
#[ignore = "full tier"]
fn a_running_member_reports_its_expired_certificate() {
    let pki = Pki::new();
    let flags = [pki.client_flags(), vec!["--listen-metrics-urls=http://127.0.0.1:0".to_owned()]].concat();
    let server = Server::start(&pki.path("data"), &flags.iter().map(String::as_str).collect::<Vec<_>>());
    let days_left = |flag: &str| {
        let page = oxetcd_testkit::Scrape::of(server.metrics().unwrap().parse().unwrap()).unwrap();
        let not_after_s = page.value(&format!("{EXPIRY}{{flag=\"{flag}\"}}")) as i64;
        (not_after_s - jiff::Timestamp::now().as_second()) / DAY_S
    };
    assert!(days_left("cert-file") > 360 && days_left("trusted-ca-file") > 360);
    assert!(!server.process().log().contains("the certificate CN="));

    pki.issue(&pki.ca, "server", &subject("server", &["127.0.0.1"], true, 1));
    server.wait_for_log(&format!("CN=server in --cert-file {} expired at", pki.text("server.crt")));
    assert!(poll::until(Duration::from_secs(60), Duration::from_millis(20), || days_left("cert-file") == -1));
}
