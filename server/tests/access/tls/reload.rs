//! Reloading TLS files: new connections use the new files, and existing ones stay open unless revoked.

use crate::{
    access::{
        pki::{Pki, data_dir, strs, subject},
        talk::{LIMIT, channel, connect, get, put, refusal},
    },
    support::Server,
};
use oxetcd_tls::{Authority, TlsOptions};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// The value of a counter.
async fn metric(to: &str, caller: &TlsOptions, name: &str) -> u64 {
    let (_, text) = get(to, caller, "/metrics").await.expect("let in");
    oxetcd_testkit::Scrape::parse(&text).get(name).expect(name) as u64
}

const DONE: &str = "oxetcd_tls_reloads_total";
const FAILED: &str = "oxetcd_tls_reload_failures_total";
const KEPT: &str = "failed to reload TLS files; keeping the previous ones";

#[tokio::test]
#[ignore = "full tier"]
async fn half_written_files_keep_previous_tls_config() {
    let pki = Pki::new();
    let server = Server::start(&data_dir(&pki), &strs(&pki.client_flags()));
    let to = server.endpoint().to_owned();
    let caller = pki.caller("client");
    let standing = channel(&to, &caller).await.expect("connected");
    put(&standing, "a").await.expect("put");
    let mut failures = 0;
    for name in ["server.crt", "server.key", "ca.crt"] {
        let whole = std::fs::read_to_string(pki.path(name)).expect("a file");
        // The file is truncated, empty, not PEM, or missing.
        let halves = [&whole[..whole.len() / 2], "", "no certificate"];
        for half in halves.map(Some).into_iter().chain([None]) {
            match half {
                Some(half) => std::fs::write(pki.path(name), half).expect("a file can be written"),
                None => std::fs::remove_file(pki.path(name)).expect("a file can be removed"),
            }
            let answer = get(&to, &pki_caller_of(&pki, &whole, name), "/health").await;
            assert_eq!(answer.unwrap_or_else(|error| panic!("{name}: {half:?}: {error}")).0, 200);
            let line = server.wait_for_log(KEPT);
            assert!(line.contains(name), "{half:?} in {name}: {line}");
            failures += 1;
        }
        std::fs::write(pki.path(name), &whole).expect("a file can be written");
    }
    assert_eq!(metric(&to, &caller, FAILED).await, failures);
    assert!(metric(&to, &caller, DONE).await > 0, "the files are whole again");
    put(&standing, "b").await.expect("the connection stands");
}

/// A caller that does not read the file that is broken.
fn pki_caller_of(pki: &Pki, whole: &str, name: &str) -> TlsOptions {
    if name != "ca.crt" {
        return pki.caller("client");
    }
    pki.write("ca-of-caller.crt", whole);
    TlsOptions { trusted_ca_file: Some(pki.path("ca-of-caller.crt")), ..pki.caller("client") }
}

#[tokio::test]
async fn certificates_authorities_and_revocations_are_replaced() {
    let pki = Pki::new();
    pki.write("crl.pem", &pki.ca.revoke(&[]).expect("a list"));
    let mut flags = pki.client_flags();
    flags.extend(["--client-crl-file".to_owned(), pki.text("crl.pem")]);
    let server = Server::start(&data_dir(&pki), &strs(&flags));
    let to = server.endpoint();
    let victim = pki.caller("revoked");
    let standing = channel(to, &pki.caller("client")).await.expect("connected");
    let revoked = channel(to, &victim).await.expect("connected");
    put(&revoked, "a").await.expect("not revoked yet");
    let mut idle = connect(to, &victim, oxetcd_tls::Protocol::Http1).await.expect("connected");
    idle.write_all(b"GET /v2/keys/k?wait=true HTTP/1.1\r\nHost: a\r\n\r\n").await.expect("sent");
    idle.flush().await.expect("sent");
    idle.read_u8().await.expect("the watch has begun");

    // A revocation ends only the connections of that certificate.
    pki.write("crl.pem", &pki.ca.revoke(&[crate::access::pki::REVOKED]).expect("a list"));
    assert_eq!(refusal(to, &victim).await, "remote error: tls: bad certificate");
    let _ = tokio::time::timeout(LIMIT, idle.read_to_end(&mut Vec::new())).await.expect("closed");
    put(&revoked, "b").await.expect_err("closed");
    put(&standing, "b").await.expect("the connection stands");

    // Trust a new CA together with the old one, then alone.
    let next = Authority::new("the next authority").expect("an authority");
    pki.issue(&next, "next", &subject("alice", &[], false, 30));
    pki.write("trusted.crt", &(pki.ca.cert() + &next.cert()));
    let trusting = |caller| TlsOptions { trusted_ca_file: Some(pki.path("trusted.crt")), ..caller };
    assert_eq!(
        refusal(to, &trusting(pki.caller("next"))).await,
        "remote error: tls: unknown certificate authority"
    );
    pki.write("ca.crt", &(pki.ca.cert() + &next.cert()));
    for name in ["client", "next"] {
        assert_eq!(get(to, &trusting(pki.caller(name)), "/health").await.expect("let in").0, 200, "{name}");
    }
    pki.write("ca.crt", &next.cert());
    assert_eq!(
        refusal(to, &trusting(pki.caller("client"))).await,
        "remote error: tls: unknown certificate authority"
    );
    // The server's own certificate, too.
    let only_next = TlsOptions { trusted_ca_file: Some(pki.path("ca.crt")), ..pki.caller("next") };
    let told = refusal(to, &only_next).await;
    assert!(told.ends_with("x509: certificate signed by unknown authority"), "{told}");
    pki.issue(&next, "server", &subject("server", &["localhost", "127.0.0.1"], false, 31));
    assert_eq!(get(to, &only_next, "/health").await.expect("let in").0, 200);
    assert_eq!(metric(to, &only_next, FAILED).await, 0);
    put(&standing, "c").await.expect("the connection stands");
}

#[tokio::test]
async fn no_damaged_file_lets_a_revoked_certificate_in() {
    let pki = Pki::new();
    pki.write("crl.pem", &pki.ca.revoke(&[]).expect("a list"));
    let mut flags = pki.client_flags();
    flags.extend(["--client-crl-file".to_owned(), pki.text("crl.pem")]);
    let server = Server::start(&data_dir(&pki), &strs(&flags));
    let to = server.endpoint();
    let victim = pki.caller("revoked");
    let other = pki.caller("client");
    assert_eq!(get(to, &victim, "/health").await.expect("not revoked yet").0, 200);

    let list = pki.ca.revoke(&[crate::access::pki::REVOKED]).expect("a list");
    pki.write("crl.pem", &list[..list.len() - 40]);
    for caller in [&victim, &other] {
        assert_eq!(refusal(to, caller).await, "remote error: tls: bad certificate");
        let line = server.wait_for_log("rejected connection on client endpoint");
        assert!(line.contains("crl.pem: block 1 (X509 CRL) is truncated"), "{line}");
    }

    pki.write("server.key", "half of a rotation");
    pki.write("crl.pem", &list);
    assert_eq!(refusal(to, &victim).await, "remote error: tls: bad certificate");
    assert_eq!(metric(to, &other, FAILED).await, 2, "the list and the key, once each");
}
