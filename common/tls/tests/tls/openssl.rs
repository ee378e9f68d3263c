//! Keys, digests and names as the `openssl` program makes them, and handshakes with that program.

use oxetcd_tls::{ClientTls, Protocol, ServerTls, TlsOptions};
use std::{
    fs,
    net::Ipv4Addr,
    path::Path,
    process::{Command, Stdio},
};
use tokio::net::TcpListener;

/// Files in `testdata/keys`: large RSA keys take minutes to make.
const KEYS: [&str; 8] = ["rsa1024", "rsa2048", "rsa2560", "rsa8192", "p256", "p384", "p521", "ed25519"];
const PSS: &str = "-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:digest";

/// A directory with the keys, `ca.crt` and `leaf.crt`.
struct Pki(tempfile::TempDir);

impl Pki {
    fn new() -> Option<Pki> {
        if !oxetcd_testkit::require_program("openssl", &["version"]) {
            return None;
        }
        let dir = tempfile::tempdir().expect("a folder");
        for key in KEYS {
            let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("testdata/keys/{key}.key"));
            fs::copy(file, dir.path().join(key)).expect("a key");
        }
        Some(Pki(dir))
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new("openssl");
        command.args(line.split_whitespace()).current_dir(&self.0);
        command
    }

    fn run(&self, line: &str) {
        let output = self.command(line).output().expect("openssl runs");
        assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    }

    fn authority(&self, key: &str) {
        self.run(&format!("req -x509 -key {key} -subj /CN=ca -out ca.crt"));
    }

    /// Issues a certificate for `key`, and returns options with which both sides present it.
    fn issue(&self, ca_key: &str, key: &str, flags: &str) -> TlsOptions {
        let names = "-utf8 -subj /CN=zoë -addext subjectAltName=DNS:*.example.org";
        self.run(&format!("req -x509 -key {key} {names} -CA ca.crt -CAkey {ca_key} {flags} -out leaf.crt"));
        self.options(key)
    }

    /// Issues `leaf.crt` through an intermediate, and appends that. Both get extensions, separated by blanks.
    fn issue_below(&self, of_intermediate: &str, of_leaf: &str) -> TlsOptions {
        fs::write(self.0.path().join("bare"), "[req]\ndistinguished_name=names\n[names]\n").expect("written");
        let issue = |name: &str, key: &str, signer: &str, extensions: &str| {
            let added: String = extensions.split_whitespace().map(|one| format!(" -addext {one}")).collect();
            self.run(&format!(
                "req -x509 -config bare -key {key} -subj /CN={name} {signer}{added} -out {name}.crt"
            ));
            fs::read(self.0.path().join(format!("{name}.crt"))).expect("issued")
        };
        let of_intermediate = format!("basicConstraints=CA:TRUE {of_intermediate}");
        let intermediate = issue("sub", "ed25519", "-CA ca.crt -CAkey p256", &of_intermediate);
        let leaf = issue("leaf", "p256", "-CA sub.crt -CAkey ed25519", of_leaf);
        fs::write(self.0.path().join("leaf.crt"), [leaf, intermediate].concat()).expect("written");
        self.options("p256")
    }

    fn options(&self, key: &str) -> TlsOptions {
        let path = |name| Some(self.0.path().join(name));
        TlsOptions {
            cert_file: path("leaf.crt"),
            key_file: path(key),
            trusted_ca_file: path("ca.crt"),
            client_cert_auth: true,
            ..TlsOptions::default()
        }
    }
}

/// The client's name as the server reads it, or the first side's reason to refuse.
async fn call(server: ServerTls, client: &TlsOptions) -> Result<String, String> {
    let client = ClientTls::new(client.clone(), Protocol::Http1).expect("good options");
    let (here, there) = tokio::io::duplex(64 << 10);
    let served = server.accept(there, Some(Ipv4Addr::LOCALHOST.into()));
    let (served, called) = tokio::join!(served, client.connect(here, "a.example.org"));
    called.map_err(|error| error.to_string())?;
    Ok(served.map_err(|rejected| rejected.error)?.identity.common_name.unwrap_or_default())
}

async fn handshake(options: &TlsOptions) -> Result<String, String> {
    call(ServerTls::new(options.clone()).map_err(|error| error.to_string())?, options).await
}

#[tokio::test]
#[ignore = "full tier"]
async fn every_key_signs_certificates_with_every_digest() {
    let Some(pki) = Pki::new() else { return };
    for key in KEYS {
        pki.authority(key);
        for (digest, padding) in
            ["sha256", "sha384", "sha512"].iter().flat_map(|digest| [(*digest, ""), (digest, PSS)])
        {
            if padding == PSS && (!key.starts_with("rsa") || (key, digest) == ("rsa1024", "sha512")) {
                continue;
            }
            let options = pki.issue(key, "p256", &format!("-{digest} {padding}"));
            assert_eq!(handshake(&options).await.as_deref(), Ok("zoë"), "{key} {digest} {padding}");
            pki.run("x509 -in leaf.crt -badsig -out leaf.crt");
            let refused = handshake(&options).await.expect_err("a wrong signature");
            assert!(refused.contains("unknown authority"), "{key} {digest} {padding}: {refused}");
        }
    }
}

#[tokio::test]
#[ignore = "full tier"]
async fn every_key_type_completes_a_handshake_with_openssl() {
    let Some(pki) = Pki::new() else { return };
    pki.authority("p256");
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address");
    let usual = KEYS.iter().flat_map(|key| [(*key, "-tls1_2"), (key, "-tls1_3")]);
    let narrow = [
        ("p256", "-tls1_3 -groups P-521"),
        ("rsa2048", "-tls1_2 -groups P-521"),
        ("p256", "-tls1_2 -client_sigalgs ECDSA+SHA512"),
        ("rsa1024", "-tls1_2 -sigalgs RSA+SHA384"),
    ];
    for (key, flags) in usual.chain(narrow) {
        let server = ServerTls::new(pki.issue("p256", key, "")).expect(key);
        let line = format!(
            "s_client -quiet -connect {address} -cert leaf.crt -key {key} -cipher ALL:@SECLEVEL=0 {flags}"
        );
        let mut client = pki.command(&line);
        let client = tokio::task::spawn_blocking(move || client.stdin(Stdio::null()).output());
        let socket = tokio::select! {
            accepted = listener.accept() => accepted.expect("a connection").0,
            ended = client => panic!("{line}: {ended:?}"),
        };
        let accepted = server.accept(socket, None).await;
        let accepted = accepted.unwrap_or_else(|rejected| panic!("{line}: {}", rejected.error));
        assert_eq!(accepted.identity.common_name.as_deref(), Some("zoë"));
    }
}

#[tokio::test]
async fn a_refusal_states_the_rule() {
    let Some(pki) = Pki::new() else { return };
    pki.run("genrsa -out rsa512 512");
    pki.run("ecparam -genkey -name secp256k1 -out k256");
    for (ca_key, key, flags, rule) in [
        ("rsa2048", "p256", "-sha1", "signatures must use SHA-256"),
        ("rsa512", "p256", "", "key in certificate \"ca\": keys must be"),
        ("k256", "p256", "", "ca.crt: block 1: x509: unsupported elliptic curve: keys must be"),
        ("p256", "k256", "", "leaf.crt: block 1: x509: unsupported elliptic curve: keys must be"),
        ("p256", "rsa512", "", "private key in block 1: keys must be"),
    ] {
        pki.authority(ca_key);
        let refused = handshake(&pki.issue(ca_key, key, flags)).await.expect_err(rule);
        assert!(refused.contains(rule), "{ca_key} {key}: {refused}");
    }
    for other in ["p521", "rsa1024"] {
        let options =
            TlsOptions { key_file: Some(pki.0.path().join(other)), ..pki.issue("p256", "p256", "") };
        assert!(handshake(&options).await.is_err_and(|error| error.contains("does not match public key")));
    }
}

#[tokio::test]
async fn common_names_are_read_as_t61_and_bmp_strings() {
    let Some(pki) = Pki::new() else { return };
    pki.authority("p256");
    for mask in ["0x4", "0x800"] {
        let config = format!("[req]\nstring_mask=MASK:{mask}\ndistinguished_name=names\n[names]\n");
        fs::write(pki.0.path().join("config"), config).expect("written");
        assert_eq!(handshake(&pki.issue("p256", "p256", "-config config")).await.as_deref(), Ok("zoë"));
    }
}

#[tokio::test]
async fn a_wildcard_matches_the_reverse_dns_name_of_a_peer() {
    let Some(pki) = Pki::new() else { return };
    pki.authority("p256");
    let options = TlsOptions { check_caller_address: true, ..pki.issue("p256", "p256", "") };
    for (name, fits) in [
        ("b.example.org", true),
        ("c.b.example.org", true),
        ("bexample.org", false),
        ("b.example.com", false),
    ] {
        let server = ServerTls::new(options.clone()).expect("good options");
        let server = server.with_names(Box::new(move |_| Box::pin(async move { vec![name.to_owned()] })));
        assert_eq!(call(server, &options).await.is_ok(), fits, "{name}");
    }
}

#[tokio::test]
async fn constraints_of_intermediates_and_leaves_are_enforced() {
    let Some(pki) = Pki::new() else { return };
    pki.authority("p256");
    let explicit = "certificatePolicies=1.2.3 policyConstraints=critical,requireExplicitPolicy:0";
    let mapping = &format!("{explicit} policyMappings=1.2.3:1.2.4");
    let spiffe = "nameConstraints=critical,permitted;URI:a.test,permitted;email:a.test";
    let excluding = "nameConstraints=critical,excluded;DNS:prod.test";
    for (of_intermediate, of_leaf, refusal) in [
        (explicit, "certificatePolicies=1.2.3", None),
        (explicit, "certificatePolicies=1.2.4", Some("invalid policies")),
        (explicit, "extendedKeyUsage=clientAuth", Some("invalid policies")),
        (mapping, "certificatePolicies=1.2.4", None),
        (mapping, "certificatePolicies=1.2.3", Some("invalid policies")),
        ("", "nsCertType=server", None),
        ("", "nsCertType=critical,server", Some("unhandled critical extension")),
        ("", "subjectKeyIdentifier=critical,hash", Some("incorrectly marked critical")),
        (spiffe, "subjectAltName=URI:spiffe://a.test/app,email:app@a.test", None),
        (spiffe, "subjectAltName=URI:spiffe://b.test/app", Some("is not permitted")),
        (spiffe, "subjectAltName=email:app@b.test", Some("is not permitted")),
        (excluding, "subjectAltName=DNS:a.prod.test.", Some("cannot be matched")),
        (excluding, "subjectAltName=DNS:*.test", Some("is excluded")),
    ] {
        let server = pki.issue_below(of_intermediate, of_leaf);
        let client = TlsOptions { insecure_skip_verify: true, ..server.clone() };
        let verdict =
            async { call(ServerTls::new(server).map_err(|error| error.to_string())?, &client).await };
        match (verdict.await, refusal) {
            (Ok(name), None) => assert_eq!(name, "leaf"),
            (Err(error), Some(reason)) if error.contains(reason) => {}
            (verdict, _) => panic!("{of_intermediate}; {of_leaf}: {verdict:?}"),
        }
    }
}

#[tokio::test]
async fn the_names_of_an_intermediate_are_constrained_too() {
    let Some(pki) = Pki::new() else { return };
    pki.run("req -x509 -key p256 -subj /CN=ca -addext nameConstraints=permitted;DNS:example.org -out ca.crt");
    for (name, is_valid) in [("ca.example.org", true), ("ca.example.com", false)] {
        let options =
            pki.issue_below(&format!("subjectAltName=DNS:{name}"), "subjectAltName=DNS:a.example.org");
        assert_eq!(handshake(&options).await.is_ok(), is_valid, "{name}");
    }
}

#[tokio::test]
async fn an_authority_with_trust_settings_is_refused() {
    let Some(pki) = Pki::new() else { return };
    pki.authority("p256");
    let options = pki.issue("p256", "p256", "");
    pki.run("x509 -in ca.crt -trustout -out ca.crt");
    assert_eq!(handshake(&options).await.as_deref(), Ok("zoë"), "the label alone says nothing");
    pki.run("x509 -in ca.crt -addreject clientAuth -trustout -out ca.crt");
    let refused = handshake(&options).await.expect_err("a rejected authority");
    assert!(refused.contains("ca.crt: block 1: x509: trailing data: OpenSSL's trust settings"), "{refused}");
}

#[tokio::test]
async fn an_ec_key_need_not_contain_its_public_key() {
    let Some(pki) = Pki::new() else { return };
    pki.authority("ed25519");
    for key in ["p256", "p384", "p521"] {
        pki.run(&format!("ec -in {key} -no_public -out sec1"));
        pki.run("pkcs8 -topk8 -nocrypt -in sec1 -out pkcs8");
        for form in ["sec1", "pkcs8"] {
            assert_eq!(
                handshake(&pki.issue("ed25519", form, "")).await.as_deref(),
                Ok("zoë"),
                "{key} {form}"
            );
        }
    }
}

#[tokio::test]
async fn go_agrees_on_the_hybrid_key_exchange_in_both_roles() {
    let Some(pki) = Pki::new().filter(|_| oxetcd_testkit::require_program("go", &["version"])) else {
        return;
    };
    pki.authority("p256");
    let options = pki.issue("p256", "p256", "");
    let server = ServerTls::new(options.clone()).expect("valid");
    let client = ClientTls::new(options.clone(), Protocol::Http1).expect("valid");
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let mut go = Command::new("go");
    // The release that etcd is built with. Go 1.27 prefers other groups.
    go.env("GOTOOLCHAIN", "go1.26.5");
    go.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("judge")).args(["run", "./handshake"]);
    go.arg(listener.local_addr().expect("bound").to_string()).args(options.cert_file).args(options.key_file);
    let ours = tokio::spawn(async move {
        let socket = async || listener.accept().await.expect("a connection").0;
        let mut accepted = Vec::new();
        let mut connected = Vec::new();
        for _ in 0..3 {
            accepted.push(server.accept(socket().await, None).await.expect("a handshake"));
        }
        for _ in 0..3 {
            connected.push(client.connect(socket().await, "a.example.org").await.expect("a handshake"));
        }
        (accepted, connected)
    });
    let output = tokio::task::spawn_blocking(move || go.output()).await.expect("no panic").expect("Go runs");
    // Without the hybrid exchange, which TLS 1.2 lacks, each server chooses by its own ranking.
    let expected = ["CurveP384", "X25519"]
        .map(|in_1_2| format!("X25519MLKEM768 retry=false\nX25519 retry=false\n{in_1_2} retry=false\n"))
        .concat();
    assert_eq!(String::from_utf8_lossy(&output.stdout), expected, "{output:?}");
    ours.await.expect("all handshakes succeed");
}
