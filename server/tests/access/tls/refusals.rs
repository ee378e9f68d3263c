//! Rejected certificates: the server's log message and the client's error. Both use Go's wording, which
//! operators search for.

use crate::{
    access::{
        pki::{Pki, data_dir, strs},
        talk::{get, refusal},
    },
    support::Server,
};
use oxetcd_testkit::Process;
use oxetcd_tls::TlsOptions;

/// Certificate name, client error and server log message.
type Case = (&'static str, &'static str, &'static str);

const NO_CERTIFICATE: Case =
    ("", "remote error: tls: certificate required", "tls: client didn't provide a certificate");
const FOREIGN: Case = (
    "foreign",
    "remote error: tls: unknown certificate authority",
    "tls: failed to verify certificate: x509: certificate signed by unknown authority",
);
const EXPIRED: Case = (
    "expired",
    "remote error: tls: expired certificate",
    "tls: failed to verify certificate: x509: certificate has expired or is not yet valid",
);
const REVOKED: Case =
    ("revoked", "remote error: tls: bad certificate", "transport: certificate serial 0bad revoked");
const NOT_ALLOWED: &str = "client certificate authentication failed";
const BAD_HOST: Case = ("bad-host", "remote error: tls: bad certificate", NOT_ALLOWED);

fn caller(pki: &Pki, name: &str) -> TlsOptions {
    if name.is_empty() { pki.stranger() } else { pki.caller(name) }
}

/// Asserts that `to` rejects each case with the expected messages.
async fn refused(pki: &Pki, server: &Server, to: &str, endpoint: &str, cases: &[Case]) {
    let line = format!("rejected connection on {endpoint} endpoint");
    for (name, told, logged) in cases {
        assert_eq!(refusal(to, &caller(pki, name)).await, *told, "{name} at {endpoint}");
        let found = server.wait_for_log(&line);
        assert!(found.contains(&format!("\"error\":\"{logged}")), "{name} at {endpoint}: {found}");
    }
}

#[tokio::test]
async fn bad_client_certificates_are_refused() {
    let pki = Pki::new();
    let mut flags = pki.client_flags();
    flags.extend(["--client-crl-file".to_owned(), pki.text("crl.pem")]);
    let server = Server::start(&data_dir(&pki), &strs(&flags));
    let to = server.endpoint();
    refused(&pki, &server, to, "client", &[NO_CERTIFICATE, FOREIGN, EXPIRED, REVOKED]).await;
    for name in ["client", "nameless", "bad-host"] {
        let (status, body) = get(to, &pki.caller(name), "/health").await.expect("let in");
        assert_eq!(status, 200, "{name}: {body}");
    }
    // The client verifies the server's name and CA.
    let called = |name: &str| TlsOptions { server_name: Some(name.to_owned()), ..pki.caller("client") };
    let other = TlsOptions { trusted_ca_file: Some(pki.path("other-ca.crt")), ..pki.caller("client") };
    for (caller, told) in [
        (called("elsewhere.example"), "certificate is valid for localhost, not elsewhere.example"),
        (called("192.0.2.1"), "certificate is valid for 127.0.0.1, ::1, not 192.0.2.1"),
        (other, "certificate signed by unknown authority"),
    ] {
        let expected = format!("tls: failed to verify certificate: x509: {told}");
        assert_eq!(refusal(to, &caller).await, expected);
    }
    // An allowed name means nothing in a certificate that is not verified.
    let unverified = TlsOptions {
        insecure_skip_verify: true,
        allowed_cns: vec!["server".to_owned()],
        ..pki.caller("client")
    };
    assert_eq!(refusal(to, &unverified).await, NOT_ALLOWED);
    // Without encryption there is no answer, and no harm.
    assert!(refusal_of_plain(to).await, "an answer to plain text");
    assert_eq!(get(to, &pki.caller("client"), "/health").await.expect("let in").0, 200);
}

async fn refusal_of_plain(to: &str) -> bool {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    let mut stream = tokio::net::TcpStream::connect(to).await.expect("it listens");
    stream.write_all(b"GET /health HTTP/1.1\r\nHost: localhost\r\n\r\n").await.expect("sent");
    let mut answer = Vec::new();
    let _ = stream.read_to_end(&mut answer).await;
    !answer.starts_with(b"HTTP/1.1 200")
}

#[tokio::test]
async fn client_allowed_hostname_is_enforced() {
    let pki = Pki::new();
    let mut flags = pki.client_flags();
    flags.extend(["--client-cert-allowed-hostname", "good.example"].map(str::to_owned));
    let server = Server::start(&data_dir(&pki), &strs(&flags));
    refused(&pki, &server, server.endpoint(), "client", &[BAD_HOST]).await;
    assert_eq!(get(server.endpoint(), &pki.caller("good-host"), "/health").await.expect("let in").0, 200);
}

#[tokio::test]
async fn an_empty_flag_does_not_allow_every_name() {
    let pki = Pki::new();
    let empty = ["--client-cert-allowed-hostname=", "--peer-cert-allowed-cn="].map(str::to_owned).to_vec();
    let server =
        Server::start(&data_dir(&pki), &strs(&[pki.client_flags(), pki.peer_flags(), empty].concat()));
    refused(&pki, &server, server.endpoint(), "client", &[BAD_HOST]).await;
    refused(&pki, &server, server.peer(), "peer", &[BAD_HOST]).await;
    assert_eq!(get(server.peer(), &pki.caller("nameless"), "/version").await.expect("let in").0, 200);
}

#[tokio::test]
async fn bad_peer_certificates_are_refused() {
    let pki = Pki::new();
    let mut flags = pki.peer_flags();
    flags.extend(["--peer-crl-file".to_owned(), pki.text("crl.pem")]);
    flags.extend(["--peer-cert-allowed-cn", "bob,alice"].map(str::to_owned));
    let server = Server::start(&data_dir(&pki), &strs(&flags));
    let to = server.peer();
    // The certificate is for another IP address. The connection closes without an alert, as with etcd.
    let elsewhere = ("elsewhere", "EOF", "x509: certificate is valid for 192.0.2.1, not 127.0.0.1");
    let names = "tls: \\\"127.0.0.1\\\" does not match any of DNSNames [\\\"*.bad.example\\\"]";
    let bad_host = ("wildcard", "EOF", names);
    let bad_name = ("server", "remote error: tls: bad certificate", NOT_ALLOWED);
    let cases = [NO_CERTIFICATE, FOREIGN, EXPIRED, REVOKED, bad_name, elsewhere, bad_host];
    refused(&pki, &server, to, "peer", &cases).await;
    let (status, body) = get(to, &pki.caller("client"), "/version").await.expect("let in");
    assert_eq!(status, 200, "{body}");
}

#[tokio::test]
async fn peer_allowed_hostname_is_enforced() {
    let pki = Pki::new();
    let mut flags = pki.peer_flags();
    flags.extend(["--peer-cert-allowed-hostname", "good.example"].map(str::to_owned));
    flags.push("--peer-skip-client-san-verification".to_owned());
    let server = Server::start(&data_dir(&pki), &strs(&flags));
    refused(&pki, &server, server.peer(), "peer", &[BAD_HOST]).await;
    assert_eq!(get(server.peer(), &pki.caller("good-host"), "/version").await.expect("let in").0, 200);
}

/// A member learns only after the handshake that a peer rejected its certificate, and logs the error.
#[test]
fn refused_peer_logs_the_tls_error() {
    let pki = Pki::new();
    let mut flags = pki.peer_flags();
    flags.extend(["--peer-cert-allowed-cn", "alice"].map(str::to_owned));
    let server = Server::start(&data_dir(&pki), &strs(&flags));
    let own = "https://127.0.0.1:2380";
    let mut command = Server::command(&pki.path("data-of-m1"), &["--name", "m1"]);
    command.args(pki.peer_flags());
    command.args(["--initial-advertise-peer-urls", own, "--initial-cluster"]);
    command.arg(format!("m1={own},m2=https://{}", server.peer()));
    let line = Process::spawn(command).wait_for_log("failed to communicate with peer");
    assert!(line.contains(": remote error: tls: bad certificate"), "{line}");
}
