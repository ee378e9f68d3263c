//! Certificates, users, and what cannot be read.

use super::{Doctor, output, restart_with, shell};
use crate::harness::{
    cluster::{Cluster, program, require_ours},
    network::Fault,
};
use oxetcd_testkit::{free_address, require_program};
use oxetcd_tls::{Authority, Subject};
use std::{fs, process::Command};
use tempfile::TempDir;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn certificates_expire() {
    if !require_program("openssl", &["version"]) {
        return;
    }
    let dir = TempDir::with_prefix("it's here").unwrap();
    let authority = Authority::new("ca").unwrap();
    let path = |name: &str| dir.path().join(name).display().to_string();
    let issue = |name: &str, expired| {
        let subject =
            Subject { common_name: name.into(), hosts: vec!["127.0.0.1".into()], expired, serial: 1 };
        let issued = authority.issue(&subject).unwrap();
        fs::write(path(&format!("{name}.crt")), issued.cert).unwrap();
        fs::write(path(&format!("{name}.key")), issued.key).unwrap();
    };
    let mut openssl = Command::new("openssl");
    let words = "req -x509 -newkey rsa:2048 -nodes -days 10 -subj /CN=soon -addext subjectAltName=IP:127.0.0.1 \
                 -keyout server.key -out server.crt";
    openssl.args(words.split(' ')).current_dir(dir.path());
    assert!(output(openssl).await.status.success());
    fs::write(path("ca.crt"), authority.cert() + &fs::read_to_string(path("server.crt")).unwrap()).unwrap();
    issue("client", false);

    let mut cluster = Cluster::planned(1).await;
    let url = format!("https://{}", free_address());
    cluster.member(0).flags = vec![
        format!("--listen-client-urls={},{url}", cluster.member(0).url()),
        format!("--advertise-client-urls={url}"),
        format!("--cert-file={}", path("server.crt")),
        format!("--key-file={}", path("server.key")),
        format!("--trusted-ca-file={}", path("ca.crt")),
        "--client-cert-auth".to_owned(),
    ];
    cluster.restart(0).await;
    let anonymous = Doctor::at(&url).with(&["--cacert", &path("ca.crt")]);
    anonymous.finds(&["certificate", "endpoint"]).await.assert_shows("endpoint", "unknown", &url);
    let doctor = anonymous.with(&["--cert", &path("client.crt"), "--key", &path("client.key")]);
    doctor.finds(&["certificate"]).await.assert_shows("certificate", "warning", &format!("{url}: CN=soon"));
    issue("server", true);
    let report = doctor.finds(&["certificate", "endpoint"]).await;
    report.assert_shows("certificate", "critical", "has expired");
    report.assert_shows("certificate", "critical", &format!("{url}: CN=server is valid until"));
    // The bundle still has the old certificate, which now signs nothing.
    issue("server", false);
    doctor.finds(&[]).await;

    cluster.register(&program(), true).await;
    let report = doctor.with(&["--cert-expiry=9000h"]).finds(&["certificate", "member-down"]).await;
    for evidence in ["CN=server", "client.crt: CN=client", "ca.crt: CN=ca"] {
        report.assert_shows("certificate", "warning", evidence);
    }
    // The command has the TLS flags, quoted.
    report.decide("member-down", "member remove").await;
    issue("client", true);
    let report = doctor.finds(&["certificate", "endpoint"]).await;
    report.assert_shows("certificate", "critical", "CN=client");
    assert!(!report.lines("endpoint", "remedy").contains("Start the member"), "{:#?}", report.0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn users_with_and_without_a_quorum() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::start_with(&program(), 3, &["--bcrypt-cost=4"]).await;
    let url = cluster.member(0).url();
    for (command, done) in [
        ("user add root:secret", "user get root"),
        ("user grant-role root root", "user get root | grep Roles:.root"),
        ("auth enable", "--user root:secret auth status | grep true"),
    ] {
        shell(&format!("export ETCDCTL_ENDPOINTS={url}; etcdctl {command} || etcdctl {done}")).await;
    }
    let anonymous = Doctor::at(&url);
    anonymous.awaiting("user name is empty").finds(&["member-list", "status"]).await;
    let wrong = anonymous.with(&["--user=root:wrong"]).awaiting("authentication failed");
    wrong.finds(&["login", "member-list", "status"]).await;
    let root = anonymous.with(&["--user=root:secret"]);
    root.finds(&[]).await;

    // The member cannot check a token that is newer than its log. That is no fault of the credentials.
    cluster.isolate(2, Fault::Silent);
    let report =
        root.awaiting("cannot check a recent login").finds(&["fragile-quorum", "no-leader", "status"]).await;
    assert!(!report.lines("status", "remedy").contains("--user"));
    cluster.heal();
    root.finds(&[]).await;

    cluster.kill(2);
    let remedy = root.finds(&["fragile-quorum", "member-down"]).await.lines("member-down", "remedy");
    assert!(remedy.contains("etcdctl --user=root member remove") && !remedy.contains("secret"), "{remedy}");
    cluster.kill(1);
    root.finds(&["no-leader", "login", "member-list", "status"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn unreachable_urls_and_metrics_are_unknown() {
    let mut cluster = Cluster::start(3).await;
    let url = cluster.member(0).url();
    let hidden = cluster.member(2).url();
    restart_with(&mut cluster, 2, &[&format!("--advertise-client-urls=http://{}", free_address())]).await;
    let report = Doctor::at(&url).awaiting("m2 is connected to its peers").finds(&["unreachable"]).await;
    report.assert_shows("unreachable", "unknown", "m2 ");
    Doctor::at(&format!("{url},{hidden}")).finds(&[]).await;

    let http = format!("http://{}", free_address());
    cluster.kill(2);
    cluster.member(2).flags = vec![format!("--listen-client-http-urls={http}")];
    cluster.member(2).launch();
    Doctor::at(&url)
        .awaiting("m2 at ")
        .finds(&["metrics"])
        .await
        .assert_shows("metrics", "unknown", "m2 at ");
    Doctor::at(&format!("{url},{http}")).finds(&[]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bad_flags_and_dead_endpoint_exit_as_unknown() {
    let doctor = Doctor::at(&format!("http://name:secret@{}", free_address()));
    let silence = doctor.run().await;
    let text = String::from_utf8_lossy(&silence.stdout);
    assert_eq!(silence.status.code(), Some(3));
    assert!(text.starts_with("UNKNOWN: endpoint (0 members)\n"), "{text}");
    assert!(text.contains("connection refused") && !text.contains("secret"), "{text}");
    for (flag, error) in [
        ("--sample-time=0s", "at least 1s"),
        ("--write-out=table", "simple and json"),
        ("--cacert=missing.crt", "missing.crt"),
        ("argument", "no arguments"),
    ] {
        let output = doctor.with(&[flag]).run().await;
        assert_eq!(output.status.code(), Some(3), "{flag}");
        assert!(String::from_utf8_lossy(&output.stderr).contains(error), "{output:?}");
    }
}
