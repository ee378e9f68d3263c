//! Listeners of all kinds, and what they agree on with their callers.

use crate::{
    access::{
        pki::{Pki, data_dir, strs},
        talk::{channel, connect, get, put, refusal},
    },
    support::{Server, http_get, run},
};
use oxetcd_tls::{Protocol, TlsOptions, TlsVersion};

/// A client that trusts any server and has no certificate.
fn anybody() -> TlsOptions {
    TlsOptions { insecure_skip_verify: true, ..TlsOptions::default() }
}

#[tokio::test]
async fn one_port_speaks_grpc_and_http() {
    let pki = Pki::new();
    let server = Server::start(&data_dir(&pki), &strs(&pki.client_flags()));
    let to = server.endpoint();
    let caller = pki.caller("client");
    let grpc = channel(to, &caller).await.expect("connected");
    for key in ["a", "b"] {
        put(&grpc, key).await.expect("put");
        let (status, body) = get(to, &caller, "/version").await.expect("answered");
        assert!(status == 200 && body.contains("etcdserver"), "{body}");
    }
    // An unfinished handshake does not block other clients.
    let silent = tokio::net::TcpStream::connect(to).await.expect("it listens");
    put(&grpc, "c").await.expect("put");
    put(&channel(to, &caller).await.expect("connected"), "d").await.expect("put");
    drop(silent);
}

#[tokio::test]
async fn one_port_is_plain_and_encrypted() {
    let pki = Pki::new();
    let mut flags = pki.client_flags();
    flags.extend(["--listen-client-urls", "http://127.0.0.1:0,https://127.0.0.1:0"].map(str::to_owned));
    let server = Server::start(&data_dir(&pki), &strs(&flags));
    let to = server.endpoint();
    // A client that connects but sends nothing yet is classified as neither TLS nor plain text.
    let mut slow = std::net::TcpStream::connect(to).expect("it listens");
    assert_eq!(get(to, &pki.caller("client"), "/version").await.expect("answered").0, 200);
    assert_eq!(http_get(to, "/version").0, 200);
    assert_eq!(refusal(to, &pki.stranger()).await, "remote error: tls: certificate required");
    put(&channel(to, &pki.caller("client")).await.expect("connected"), "a").await.expect("put");
    let plain = tonic::transport::Channel::from_shared(server.url()).expect("a URL").connect().await;
    put(&plain.expect("connected"), "b").await.expect("put");
    std::io::Write::write_all(&mut slow, b"GET /version HTTP/1.0\r\n\r\n").expect("sent");
    let mut answer = String::new();
    std::io::Read::read_to_string(&mut slow, &mut answer).expect("an answer");
    assert!(answer.contains("200 OK"), "{answer}");
}

#[tokio::test]
async fn auto_tls_generates_certificates() {
    let dir = tempfile::tempdir().expect("a directory");
    let url = "https://127.0.0.1:0";
    let flags = [
        ["--auto-tls", "--listen-client-urls", url, "--advertise-client-urls", url].as_slice(),
        ["--peer-auto-tls", "--listen-peer-urls", url].as_slice(),
    ]
    .concat();
    for start in 0..2 {
        let server = Server::start(dir.path(), &flags);
        put(&channel(server.endpoint(), &anybody()).await.expect("connected"), "a").await.expect("put");
        assert_eq!(get(server.peer(), &anybody(), "/version").await.expect("answered").0, 200);
        // No trusted CA has signed such a certificate.
        let pki = Pki::new();
        let told = refusal(server.endpoint(), &pki.stranger()).await;
        assert!(told.ends_with("x509: certificate signed by unknown authority"), "start {start}: {told}");
        assert!(server.terminate().success());
    }
    use std::os::unix::fs::PermissionsExt;
    for kind in ["client", "peer"] {
        let key = dir.path().join("fixtures").join(kind).join("key.pem");
        let mode = std::fs::metadata(&key).expect("a key").permissions().mode();
        assert_eq!(mode & 0o077, 0, "others may read {}", key.display());
    }
}

#[tokio::test]
async fn socket_files_and_metrics() {
    let pki = Pki::new();
    let socket = pki.text("member.sock");
    let mut flags = pki.client_flags();
    let urls = format!("https://127.0.0.1:0,unixs://{socket},http://127.0.0.1:0");
    flags.extend(["--listen-client-urls".to_owned(), urls]);
    flags.extend(["--listen-metrics-urls", "https://127.0.0.1:0"].map(str::to_owned));
    let server = Server::start(&data_dir(&pki), &strs(&flags));
    let unix = format!("unix:{socket}");
    put(&channel(&unix, &pki.caller("client")).await.expect("connected"), "a").await.expect("put");
    assert_eq!(refusal(&unix, &pki.stranger()).await, "remote error: tls: certificate required");
    let metrics = server.metrics().expect("the log says where");
    let (status, body) = get(metrics, &pki.caller("client"), "/metrics").await.expect("answered");
    assert!(status == 200 && body.contains("oxetcd_tls_reloads_total 0"), "{body}");
    assert_eq!(get(metrics, &pki.caller("client"), "/version").await.expect("answered").0, 404);
    assert_eq!(refusal(metrics, &pki.stranger()).await, "remote error: tls: certificate required");
    // A certificate for another address passes on the client port only.
    put(&channel(server.endpoint(), &pki.caller("elsewhere")).await.expect("connected"), "b")
        .await
        .expect("put");
    assert!(get(metrics, &pki.caller("elsewhere"), "/metrics").await.is_err());
}

#[tokio::test]
#[ignore = "full tier"]
async fn versions_and_cipher_suites() {
    let pki = Pki::new();
    let suite = |name: &str| TlsOptions {
        cipher_suites: vec![name.to_owned()],
        max_version: Some(TlsVersion::V12),
        ..pki.stranger()
    };
    let aes_128 = "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256";
    let aes_256 = "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384";
    let old = TlsOptions { max_version: Some(TlsVersion::V12), ..pki.stranger() };
    let new = TlsOptions { min_version: TlsVersion::V13, ..pki.stranger() };
    let suite_256 = suite(aes_256);
    let suite_128 = suite(aes_128);
    // Flags, callers that come in, callers that do not.
    let cases: [(&[&str], Vec<&TlsOptions>, Vec<&TlsOptions>); 4] = [
        (&[], vec![&old, &new], vec![]),
        (&["--tls-min-version", "TLS1.3"], vec![&new], vec![&old]),
        (&["--tls-max-version", "TLS1.2"], vec![&old], vec![&new]),
        (&["--cipher-suites", aes_256], vec![&new, &suite_256], vec![&suite_128]),
    ];
    for (extra, good, bad) in cases {
        let mut flags = pki.open_flags();
        flags.extend(extra.iter().map(ToString::to_string));
        let server = Server::start(&data_dir(&pki), &strs(&flags));
        let to = server.endpoint();
        for caller in good {
            let answer = get(to, caller, "/version").await;
            assert_eq!(answer.unwrap_or_else(|error| panic!("{extra:?}: {caller:?}: {error}")).0, 200);
        }
        for caller in bad {
            assert!(connect(to, caller, Protocol::Grpc).await.is_err(), "{extra:?}: {caller:?}");
        }
    }
}

#[test]
fn invalid_tls_flags_fail_startup() {
    let pki = Pki::new();
    let data = data_dir(&pki).display().to_string();
    let cert = pki.text("server.crt");
    let key = pki.text("server.key");
    let other_key = pki.text("client.key");
    let cases: [(&[&str], &str); 8] = [
        (&["--cert-file", &cert], "KeyFile and CertFile must both be present"),
        (&["--cert-file", &cert, "--key-file", &other_key], "server.crt"),
        (&["--cert-file", &cert, "--key-file", "/nowhere"], "/nowhere"),
        (&["--cert-file", &cert, "--key-file", &key, "--trusted-ca-file", &key], "server.key"),
        (&["--cert-file", &cert, "--key-file", &key, "--cipher-suites", "TLS_NONE"], "TLS_NONE"),
        (&["--tls-min-version", "TLS1.3", "--tls-max-version", "TLS1.2"], "min version"),
        (
            &["--tls-min-version", "TLS1.3", "--cipher-suites", "TLS_RSA"],
            "cipher suites cannot be configured",
        ),
        (&[], "TLS key/cert (--cert-file, --key-file) must be provided for client url"),
    ];
    for (extra, text) in cases {
        let url = "https://127.0.0.1:0";
        let listen = ["--listen-client-urls", url, "--advertise-client-urls", url, "--data-dir", &data];
        let refusal = run(&[&listen, extra, &["--listen-peer-urls", "http://127.0.0.1:0"]].concat());
        let refused = !refusal.status.success() && refusal.output.contains(text);
        assert!(refused, "{extra:?}: {}", refusal.output);
    }
}
