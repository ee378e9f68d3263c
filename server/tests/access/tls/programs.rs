//! Each program passes its TLS settings on: to the connections that it opens, and to its further listeners.

use crate::{
    access::{
        pki::{Pki, data_dir, strs, subject},
        talk::{LIMIT, get},
    },
    support::Server,
};
use oxetcd_dns::{NAME_SERVER_VARIABLE, testing::NameServer};
use oxetcd_testkit::{Process, beside, free_address, server_program};
use oxetcd_tls::{ServerTls, TlsOptions};
use std::process::Command;
use tokio::{net::TcpListener, time::timeout};

/// Asserts that the program which `command` points at a URL completes a handshake only with a trusted
/// certificate for that host.
async fn assert_verifies_servers(command: impl Fn(&Pki, &str) -> Command) {
    for (name, is_trusted) in [("server", true), ("foreign", false), ("elsewhere", false)] {
        let pki = Pki::new();
        let tls = ServerTls::new(TlsOptions { trusted_ca_file: None, ..pki.caller(name) }).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let process = Process::spawn(command(&pki, &format!("https://{}", listener.local_addr().unwrap())));
        let verdict = async {
            loop {
                match tls.accept(listener.accept().await.unwrap().0, None).await {
                    Ok(_) => return true,
                    Err(rejected) if rejected.error.starts_with("remote error") => return false,
                    // The program has given up on this attempt.
                    Err(_) => {}
                }
            }
        };
        assert_eq!(timeout(LIMIT, verdict).await, Ok(is_trusted), "{name}: {}", process.log());
    }
}

fn proxy(address: &str, endpoint: &str) -> Command {
    let mut command = Command::new(server_program());
    command.args(["grpc-proxy", "start", "--listen-addr", address, "--advertise-client-url", address]);
    command.args(["--endpoints", endpoint]);
    command
}

#[tokio::test]
async fn a_member_verifies_the_peers_that_it_dials() {
    assert_verifies_servers(|pki, url| {
        let own = format!("https://{}", free_address());
        let mut command = Server::command(&data_dir(pki), &strs(&pki.peer_flags()));
        command.args(["--name=m1", "--initial-advertise-peer-urls", &own]);
        command.arg(format!("--initial-cluster=m1={own},m2={url}"));
        command
    })
    .await;
}

#[tokio::test]
async fn a_member_verifies_its_discovery_service() {
    assert_verifies_servers(|pki, url| {
        let flags = [
            "--discovery-token=token",
            "--discovery-endpoints",
            url,
            "--discovery-cacert",
            &pki.text("ca.crt"),
        ];
        Server::command(&data_dir(pki), &flags)
    })
    .await;
}

#[tokio::test]
async fn the_proxy_verifies_its_members() {
    assert_verifies_servers(|pki, url| {
        let mut command = proxy(&free_address().to_string(), url);
        command.args(["--endpoints-auto-sync-interval=10ms", "--cacert", &pki.text("ca.crt")]);
        command
    })
    .await;
}

#[tokio::test]
async fn etcdctl_verifies_its_members_in_both_apis() {
    for (api, flags) in [
        ("3", ["--dial-timeout=60s", "--command-timeout=60s", "--cacert"]),
        ("2", ["--timeout=60s", "--total-timeout=60s", "--ca-file"]),
    ] {
        assert_verifies_servers(|pki, url| {
            let mut command = Command::new(beside("oxetcd-cli", "etcdctl"));
            command.env("ETCDCTL_API", api).args(flags).arg(pki.path("ca.crt"));
            command.args(["--endpoints", url, "get", "key"]);
            command
        })
        .await;
    }
}

/// Members would take each of the proxy's clients for that user.
#[test]
fn the_proxy_refuses_to_present_a_certificate_that_names_a_user() {
    let pki = Pki::new();
    let mut command = proxy(&free_address().to_string(), &free_address().to_string());
    command.args(["--cert", &pki.text("client.crt"), "--key", &pki.text("client.key")]);
    let process = Process::spawn(command);
    let started = process.wait_until(|| process.log().contains("started gRPC proxy").then_some(()));
    assert!(started.is_err() && !process.wait().success());
    assert!(process.log().contains("cert has non empty Common Name (alice)"), "{}", process.log());
}

#[tokio::test]
async fn the_proxy_and_metrics_listeners_verify_their_clients() {
    let pki = Pki::new();
    let [member_metrics, proxy_clients, proxy_metrics] = [(); 3].map(|()| free_address().to_string());
    let files =
        [("cert", "server.crt"), ("key", "server.key"), ("trusted-ca", "ca.crt"), ("client-crl", "crl.pem")];
    let files = files.map(|(flag, name)| format!("--{flag}-file={}", pki.text(name)));
    let flags = [&files[..], &[format!("--listen-metrics-urls=https://{member_metrics}")]].concat();
    let server = Server::start(&data_dir(&pki), &strs(&flags));
    let mut command = proxy(&proxy_clients, server.endpoint());
    command.args(files).arg(format!("--metrics-addr=https://{proxy_metrics}"));
    let process = Process::spawn(command);
    process.wait_for_log("started gRPC proxy");

    for (address, checks_address) in [(member_metrics, true), (proxy_clients, false), (proxy_metrics, true)] {
        assert!(get(&address, &pki.stranger(), "/").await.is_err(), "no certificate");
        for (name, is_admitted) in
            [("client", true), ("foreign", false), ("revoked", false), ("elsewhere", !checks_address)]
        {
            assert_eq!(
                get(&address, &pki.caller(name), "/").await.is_ok(),
                is_admitted,
                "{name} at {address}"
            );
        }
    }
}

#[test]
fn the_proxies_use_a_discovered_member_only_with_a_certificate_for_the_domain() {
    let pki = Pki::new();
    pki.issue(&pki.ca, "server", &subject("server", &["localhost", "good.test"], false, 1));
    let server = Server::start(&data_dir(&pki), &strs(&pki.open_flags()));
    let port = server.endpoint().rsplit(':').next().unwrap().parse().unwrap();
    let services = [
        "_etcd-client-ssl._tcp.good.test",
        "_etcd-client-ssl._tcp.other.test",
        "_etcd-client._tcp.plain.test",
    ];
    let names = NameServer::start(services.map(|service| (service, "localhost.", port)));
    for (program, ca_flag, ready) in [
        ("gateway", "--trusted-ca-file", "ready to proxy client requests"),
        ("grpc-proxy", "--cacert", "started gRPC proxy"),
    ] {
        for (domain, ca, is_ignored) in [
            ("good.test", "ca.crt", false),
            ("good.test", "other-ca.crt", true),
            ("other.test", "ca.crt", true),
            ("plain.test", "ca.crt", true),
        ] {
            let mut command = Command::new(server_program());
            command.env(NAME_SERVER_VARIABLE, names.address().to_string());
            command.args([program, "start", "--listen-addr=127.0.0.1:0", "--endpoints", server.endpoint()]);
            command.args(["--discovery-srv", domain, ca_flag, &pki.text(ca)]);
            let process = Process::spawn(command);
            process.wait_for_log(ready);
            let log = process.log();
            assert_eq!(log.contains("ignored a discovered endpoint"), is_ignored, "{domain}, {ca}: {log}");
        }
    }
}

#[tokio::test]
#[cfg(feature = "object-stores")]
async fn a_member_verifies_the_store_of_its_archive() {
    assert_verifies_servers(|pki, url| {
        let mut command = Server::command(&data_dir(pki), &["--archive-url", &format!("{url}/archive")]);
        command.env("SSL_CERT_FILE", pki.path("ca.crt"));
        command
    })
    .await;
}
