//! Verification of the kinds of certificates that tools generate, and of PEM files as users save them.

use oxetcd_tls::{Authority, ClientTls, Protocol, ServerTls, Subject, TlsOptions};
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, GeneralSubtree,
    IsCa, KeyPair, NameConstraints, date_time_ymd,
};
use std::path::{Path, PathBuf};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

type Issuer = CertifiedIssuer<'static, KeyPair>;

const UNKNOWN: &str = "tls: failed to verify certificate: x509: certificate signed by unknown authority";

/// A directory with a server certificate and a test's other files.
struct Folder(tempfile::TempDir);

impl Folder {
    fn new() -> Folder {
        let folder = Folder(tempfile::tempdir().expect("a directory"));
        let authority = Authority::new("of servers").expect("an authority");
        let subject = Subject { hosts: vec!["localhost".to_owned()], ..Subject::default() };
        let server = authority.issue(&subject).expect("a certificate");
        folder.write("servers.crt", &authority.cert());
        folder.write("server.crt", &server.cert);
        folder.write("server.key", &server.key);
        folder
    }

    fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.0.path().join(name);
        std::fs::write(&path, text).expect("the folder is writable");
        path
    }

    fn path(&self, name: &str) -> Option<PathBuf> {
        Some(self.0.path().join(name))
    }

    /// A server that trusts the CAs in this file.
    fn server(&self, authorities: &str) -> TlsOptions {
        TlsOptions {
            cert_file: self.path("server.crt"),
            key_file: self.path("server.key"),
            trusted_ca_file: Some(self.write("callers.crt", authorities)),
            client_cert_auth: true,
            ..TlsOptions::default()
        }
    }

    /// Connects with the client certificate `cert`. Returns its name if accepted, else the server's log
    /// message.
    async fn call(&self, server: TlsOptions, cert: &str, key: &str) -> Result<Option<String>, String> {
        let client = TlsOptions {
            cert_file: Some(self.write("caller.crt", cert)),
            key_file: Some(self.write("caller.key", key)),
            trusted_ca_file: self.path("servers.crt"),
            ..TlsOptions::default()
        };
        let server = ServerTls::new(server).expect("good options");
        let client = ClientTls::new(client, Protocol::Http1).expect("good options");
        let (here, there) = tokio::io::duplex(64 << 10);
        let served = async {
            let accepted = server.accept(there, None).await.map_err(|rejected| rejected.error)?;
            let mut stream = accepted.stream;
            stream.read_u8().await.map_err(|error| error.to_string())?;
            Ok(accepted.identity.common_name)
        };
        let called = async {
            let mut stream = client.connect(here, "localhost").await?;
            stream.write_u8(1).await?;
            stream.flush().await?;
            let _ = stream.read_u8().await;
            std::io::Result::Ok(())
        };
        tokio::join!(served, called).0
    }
}

fn named(name: &str) -> CertificateParams {
    let mut params = CertificateParams::new(vec!["localhost".to_owned()]).expect("a name");
    params.distinguished_name.push(DnType::CommonName, name);
    (params.not_before, params.not_after) = (date_time_ymd(2020, 1, 1), date_time_ymd(2120, 1, 1));
    params
}

fn with(mut params: CertificateParams, change: impl FnOnce(&mut CertificateParams)) -> CertificateParams {
    change(&mut params);
    params
}

fn of_authority(name: &str) -> CertificateParams {
    with(named(name), |params| params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained))
}

fn root(params: CertificateParams) -> Issuer {
    CertifiedIssuer::self_signed(params, KeyPair::generate().expect("a key")).expect("signed")
}

fn issue(issuer: &Issuer, params: CertificateParams) -> (String, String) {
    let key = KeyPair::generate().expect("a key");
    (params.signed_by(&key, issuer).expect("signed").pem(), key.serialize_pem())
}

fn testdata(name: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata").join(name);
    std::fs::read_to_string(path).expect("a file of ours")
}

#[tokio::test]
async fn default_openssl_certificates_are_accepted() {
    let folder = Folder::new();
    // Version 1: made without a file of extensions.
    let server = folder.server(&testdata("v1-authority.crt"));
    let called = folder.call(server, &testdata("v1.crt"), &testdata("v1.key")).await;
    assert_eq!(called, Ok(Some("alice".to_owned())));
    // A leaf that is marked as a CA, and signed by another CA.
    let authority = root(of_authority("a"));
    let (cert, key) = issue(&authority, of_authority("bob"));
    let called = folder.call(folder.server(&authority.pem()), &cert, &key).await;
    assert_eq!(called, Ok(Some("bob".to_owned())));
    // A self-signed leaf that is trusted directly.
    let called = folder.call(folder.server(&cert), &cert, &key).await;
    assert_eq!(called, Ok(Some("bob".to_owned())));
}

#[tokio::test]
async fn server_accepts_x509_v1_certificate() {
    let folder = Folder::new();
    let cert_file = Some(folder.write("v1.crt", &testdata("v1.crt")));
    let key_file = Some(folder.write("v1.key", &testdata("v1.key")));
    assert!(ServerTls::new(TlsOptions { cert_file, key_file, ..TlsOptions::default() }).is_ok());
}

#[tokio::test]
async fn a_ca_is_trusted_only_within_its_validity_and_constraints() {
    let folder = Folder::new();
    let over = |params| with(params, |params| params.not_after = date_time_ymd(2025, 1, 1));
    let expired = root(over(of_authority("expired")));
    let (cert, key) = issue(&expired, named("alice"));
    let told = "tls: failed to verify certificate: x509: certificate has expired or is not yet valid";
    assert_eq!(folder.call(folder.server(&expired.pem()), &cert, &key).await, Err(told.to_owned()));

    let top = root(of_authority("top"));
    let below = |params: CertificateParams| {
        let key = KeyPair::generate().expect("a key");
        CertifiedIssuer::signed_by(params, key, &top).expect("signed")
    };
    let constraints = NameConstraints {
        permitted_subtrees: vec![GeneralSubtree::DnsName("example.org".to_owned())],
        excluded_subtrees: Vec::new(),
    };
    let of_kind = |kind| with(named("middle"), |params| params.is_ca = kind);
    let limited = with(of_authority("middle"), |params| params.name_constraints = Some(constraints));
    for (name, params, expected) in [
        ("an authority", of_authority("middle"), true),
        ("the last authority", of_kind(IsCa::Ca(BasicConstraints::Constrained(0))), true),
        ("one that has expired", over(of_authority("middle")), false),
        ("no authority", of_kind(IsCa::ExplicitNoCa), false),
        ("one without a word", named("middle"), false),
        ("one for other names", limited, false),
    ] {
        let middle = below(params);
        let (cert, key) = issue(&middle, named("alice"));
        let chain = cert + &middle.pem();
        let called = folder.call(folder.server(&top.pem()), &chain, &key).await;
        assert_eq!(called.is_ok(), expected, "{name}: {called:?}");
    }
}

#[tokio::test]
async fn a_certificate_is_valid_only_for_its_usages() {
    let folder = Folder::new();
    let authority = root(of_authority("a"));
    let for_servers =
        with(named("alice"), |params| params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth]);
    let (cert, key) = issue(&authority, for_servers);
    let called = folder.call(folder.server(&authority.pem()), &cert, &key).await;
    let told = called.expect_err("for servers only");
    assert!(told.ends_with("certificate specifies an incompatible key usage"), "{told}");
    // Signed by a different CA with the same name.
    let (cert, key) = issue(&root(of_authority("a")), named("alice"));
    assert_eq!(folder.call(folder.server(&authority.pem()), &cert, &key).await, Err(UNKNOWN.to_owned()));
}

#[tokio::test]
async fn all_ca_and_crl_blocks_are_loaded() {
    let folder = Folder::new();
    let old = Authority::new("old").expect("one");
    let new = Authority::new("new").expect("another");
    let subject = |serial| Subject { common_name: "alice".to_owned(), serial, ..Subject::default() };
    let caller = new.issue(&subject(7)).expect("a certificate");
    let both = old.cert().trim_end().to_owned() + &new.cert();
    for saved in
        [both.clone(), both.replace('\n', "\r\n"), format!("\u{feff}{both}"), format!("notes\n{both}notes")]
    {
        let called = folder.call(folder.server(&saved), &caller.cert, &caller.key).await;
        assert_eq!(called, Ok(Some("alice".to_owned())), "{saved:?}");
    }
    let lists = [old.revoke(&[1]), new.revoke(&[7])].map(|list| list.expect("a list")).concat();
    let server = TlsOptions { crl_file: Some(folder.write("crl.pem", &lists)), ..folder.server(&both) };
    let called = folder.call(server, &caller.cert, &caller.key).await;
    assert_eq!(called, Err("transport: certificate serial 07 revoked".to_owned()));
}

#[tokio::test]
async fn allowed_hostnames_are_matched_as_they_are_written() {
    let folder = Folder::new();
    let authority = Authority::new("a").expect("an authority");
    let hosts = ["*.a.test", "::1"].map(str::to_owned).to_vec();
    let caller = authority.issue(&Subject { common_name: "b.test".to_owned(), hosts, ..Subject::default() });
    let caller = caller.expect("a certificate");
    for (allowed, is_admitted) in [
        ("X.a.test.", true),
        ("*.a.test", true),
        ("[::1]", true),
        ("x.y.a.test", false),
        ("*.test", false),
        ("b.test", false),
        ("", false),
    ] {
        let server =
            TlsOptions { allowed_hostnames: vec![allowed.to_owned()], ..folder.server(&authority.cert()) };
        assert_eq!(folder.call(server, &caller.cert, &caller.key).await.is_ok(), is_admitted, "{allowed}");
    }
}

#[tokio::test]
async fn a_server_is_verified_for_the_name_that_was_dialled() {
    let folder = Folder::new();
    let authority = Authority::new("a").expect("an authority");
    let odd = ["a+b.sock", "etcd.1", "fe80::1%eth0", ""];
    for (name, dialled, is_trusted) in odd.map(|dialled| ("localhost", dialled, false)).into_iter().chain([
        ("a+b.sock", "a+b.sock", true),
        ("etcd.1", "etcd.1:2379", true),
        ("localhost", "localhost:m1", true),
    ]) {
        let issued = authority.issue(&Subject { hosts: vec![name.to_owned()], ..Subject::default() });
        let issued = issued.expect("a certificate");
        let both = Some(folder.write("both.pem", &(issued.cert + &issued.key)));
        let server =
            ServerTls::new(TlsOptions { cert_file: both.clone(), key_file: both, ..TlsOptions::default() });
        let trusted_ca_file = Some(folder.write("a.crt", &authority.cert()));
        let client = ClientTls::new(TlsOptions { trusted_ca_file, ..TlsOptions::default() }, Protocol::Http1);
        let server = server.expect("good options");
        let client = client.expect("good options");
        let (here, there) = tokio::io::duplex(64 << 10);
        let (_, connected) = tokio::join!(server.accept(there, None), client.connect(here, dialled));
        let expected = format!(
            "tls: failed to verify certificate: x509: certificate is valid for {name}, not {dialled}"
        );
        assert_eq!(connected.err().map(|error| error.to_string()), (!is_trusted).then_some(expected));
    }
}

#[test]
fn invalid_files_get_specific_errors() {
    let folder = Folder::new();
    let made = Authority::new("a").and_then(|one| one.issue(&Subject::default())).expect("a certificate");
    let encrypted = made.key.replace("PRIVATE KEY", "ENCRYPTED PRIVATE KEY");
    let cut = &made.cert[..made.cert.len() / 2];
    for (cert, key, expected) in [
        (&*made.key, &*made.cert, "but did find a private key; PEM inputs may have been switched"),
        (&*made.cert, &*made.cert, "found a certificate rather than a key"),
        (&*made.cert, &*encrypted, "the private key is encrypted"),
        (cut, &*made.key, "c.crt: block 1 (CERTIFICATE) is truncated"),
        (&*testdata("v1.crt"), &*made.key, "private key does not match public key"),
    ] {
        let options = TlsOptions {
            cert_file: Some(folder.write("c.crt", cert)),
            key_file: Some(folder.write("c.key", key)),
            ..TlsOptions::default()
        };
        let error = ServerTls::new(options).expect_err(expected).to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn missing_pem_begin_line_is_reported() {
    let folder = Folder::new();
    let pem = root(of_authority("root")).pem();
    let error = ServerTls::new(folder.server(&format!("{pem}{}{pem}", &pem[1..]))).expect_err("damaged");
    assert!(error.to_string().contains("block 2 is truncated"), "{error}");
}

#[test]
fn missing_client_certificate_is_reported() {
    let folder = Folder::new();
    let mut options = folder.server(&root(of_authority("root")).pem());
    (options.client_cert_file, options.client_key_file) = (folder.path("none.crt"), folder.path("none.key"));
    let error = ServerTls::new(options.clone()).expect_err("no such file");
    assert!(error.to_string().contains("none.crt"), "{error}");
    options.client_cert_file = options.cert_file.clone();
    let error = ServerTls::new(options).expect_err("no such file");
    assert!(error.to_string().contains("none.key"), "{error}");
}
