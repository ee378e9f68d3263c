//! Each check of the other side's certificate and key, in both directions and both versions of TLS.
#![expect(deprecated, reason = "the other side is plain rustls, without our key exchange")]

use oxetcd_tls::{ClientTls, Identity, Protocol, ServerTls, TlsOptions, TlsPem, TlsVersion};
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, IsCa, KeyPair,
    KeyUsagePurpose, date_time_ymd,
};
use rustls::{
    ClientConfig, HandshakeKind, RootCertStore, ServerConfig, SupportedProtocolVersion,
    crypto::ring::{default_provider, sign::any_supported_type},
    pki_types::PrivateKeyDer,
    sign::{CertifiedKey, SingleCertAndKey},
};
use std::{fs, net::Ipv4Addr, path::PathBuf, sync::Arc};
use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};
use tokio_rustls::{TlsAcceptor, TlsConnector};

type Issuer = CertifiedIssuer<'static, KeyPair>;
type Change = fn(&mut CertificateParams);

const HOST: &str = "localhost";
const BUFFER_BYTES: usize = 64 << 10;

fn params(name: &str, serial: u64) -> CertificateParams {
    let mut params = CertificateParams::new([HOST.to_owned()]).unwrap();
    params.distinguished_name.push(DnType::CommonName, name);
    params.serial_number = Some(serial.into());
    params
}

/// A root with the serial number 1, an intermediate with 2, and a leaf with 3 and the common name `alice`.
struct Chain {
    dir: tempfile::TempDir,
    root: Issuer,
    /// Presents the chain, and trusts its root.
    options: TlsOptions,
}

impl Chain {
    fn new() -> Chain {
        Chain::changed(0, |_| {})
    }

    /// Applies `change` to the certificate with this serial number.
    fn changed(serial: usize, change: Change) -> Chain {
        let mut all = [params("root", 1), params("intermediate", 2), params("alice", 3)];
        for ca in &mut all[..2] {
            ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        }
        if serial > 0 {
            change(&mut all[serial - 1]);
        }
        let [root, intermediate, leaf] = all;
        let root = Issuer::self_signed(root, KeyPair::generate().unwrap()).unwrap();
        let intermediate = Issuer::signed_by(intermediate, KeyPair::generate().unwrap(), &root).unwrap();
        let key = KeyPair::generate().unwrap();
        let leaf = leaf.signed_by(&key, &intermediate).unwrap();
        let mut chain = Chain { dir: tempfile::tempdir().unwrap(), root, options: TlsOptions::default() };
        chain.options.cert_file = chain.write("chain", leaf.pem() + &intermediate.pem());
        chain.options.key_file = chain.write("key", key.serialize_pem());
        chain.options.trusted_ca_file = chain.write("root", chain.root.pem());
        chain
    }

    fn write(&self, name: &str, text: String) -> Option<PathBuf> {
        let path = self.dir.path().join(name);
        fs::write(&path, text).unwrap();
        Some(path)
    }

    /// A certificate for `certified`, whose handshakes are signed with `signing`. Our own loader refuses a
    /// pair that differs.
    fn pair(&self, certified: &KeyPair, signing: &KeyPair) -> Arc<SingleCertAndKey> {
        let leaf = params("alice", 4).signed_by(certified, &self.root).unwrap();
        let key = any_supported_type(&PrivateKeyDer::Pkcs8(signing.serialize_der().into())).unwrap();
        Arc::new(CertifiedKey::new(vec![leaf.der().clone()], key).into())
    }

    /// A client of plain rustls, which resumes its sessions if it can.
    fn connector(
        &self,
        version: &'static SupportedProtocolVersion,
        pair: Arc<SingleCertAndKey>,
    ) -> TlsConnector {
        let mut roots = RootCertStore::empty();
        roots.add(self.root.der().clone()).unwrap();
        let builder = ClientConfig::builder_with_provider(default_provider().into());
        let builder = builder.with_protocol_versions(&[version]).unwrap().with_root_certificates(roots);
        Arc::new(builder.with_client_cert_resolver(pair)).into()
    }

    /// Asserts the verdict on this chain of a server with the options `judge`, and that of a client.
    async fn assert_verdict(&self, judge: &TlsOptions, is_accepted: bool, case: &str) {
        for version in [TlsVersion::V12, TlsVersion::V13] {
            let presenter = TlsOptions {
                trusted_ca_file: None,
                insecure_skip_verify: true,
                max_version: Some(version),
                ..self.options.clone()
            };
            let by_server = handshake(judge, &presenter, Ipv4Addr::LOCALHOST).await.is_some();
            let by_client = handshake(&presenter, judge, Ipv4Addr::LOCALHOST).await.is_some();
            assert_eq!([by_server, by_client], [is_accepted; 2], "{case}, {version:?}");
        }
    }
}

/// The client's identity, if both sides accept. The server is told that the client has the address `from`.
async fn handshake(server: &TlsOptions, client: &TlsOptions, from: Ipv4Addr) -> Option<Identity> {
    let server = ServerTls::new(server.clone()).unwrap();
    let client = ClientTls::new(client.clone(), Protocol::Http1).unwrap();
    let (near, far) = duplex(BUFFER_BYTES);
    let (accepted, connected) = tokio::join!(server.accept(far, Some(from.into())), async {
        client.connect(near, HOST).await.is_ok()
    });
    Some(accepted.ok().filter(|_| connected)?.identity)
}

/// The kind of the handshake, if `server` accepts. The client reads to the end, and so gets any session
/// tickets.
async fn accept(server: &ServerTls, client: &TlsConnector) -> Option<HandshakeKind> {
    let (near, far) = duplex(BUFFER_BYTES);
    let accepted = async {
        let mut stream = server.accept(far, None).await.ok()?.stream;
        stream.shutdown().await.unwrap();
        stream.get_ref().1.handshake_kind()
    };
    tokio::join!(accepted, async { client.connect(HOST.try_into().unwrap(), near).await?.read_u8().await }).0
}

#[tokio::test]
async fn a_certificate_is_refused_without_its_private_key() {
    let chain = Chain::new();
    let server = ServerTls::new(chain.options.clone()).unwrap();
    let client = ClientTls::new(chain.options.clone(), Protocol::Http1).unwrap();
    for algorithm in [&rcgen::PKCS_ECDSA_P256_SHA256, &rcgen::PKCS_ECDSA_P384_SHA384, &rcgen::PKCS_ED25519] {
        let [own, other] = [(); 2].map(|()| KeyPair::generate_for(algorithm).unwrap());
        for (signing, is_accepted) in [(&own, true), (&other, false)] {
            for version in rustls::ALL_VERSIONS {
                let pair = chain.pair(&own, signing);
                let by_server = accept(&server, &chain.connector(version, pair.clone())).await.is_some();

                let builder = ServerConfig::builder_with_provider(default_provider().into());
                let builder = builder.with_protocol_versions(&[version]).unwrap().with_no_client_auth();
                let acceptor = TlsAcceptor::from(Arc::new(builder.with_cert_resolver(pair)));
                let (near, far) = duplex(BUFFER_BYTES);
                let by_client = tokio::join!(client.connect(near, HOST), acceptor.accept(far)).0.is_ok();
                assert_eq!([by_server, by_client], [is_accepted; 2], "{algorithm:?}, {version:?}");
            }
        }
    }
}

/// A resumed session would escape a revocation.
#[tokio::test]
async fn no_session_is_resumed() {
    let chain = Chain::new();
    let key = KeyPair::generate().unwrap();
    let server = ServerTls::new(chain.options.clone()).unwrap();
    for version in rustls::ALL_VERSIONS {
        let client = chain.connector(version, chain.pair(&key, &key));
        for _ in 0..2 {
            assert_ne!(accept(&server, &client).await.unwrap(), HandshakeKind::Resumed, "{version:?}");
        }
    }
}

#[tokio::test]
async fn every_certificate_of_a_chain_must_be_valid() {
    let cases: [(&str, &[usize], Change, bool); 7] = [
        ("expired", &[1, 2, 3], |it| it.not_after = date_time_ymd(2020, 1, 1), false),
        ("not yet valid", &[1, 2, 3], |it| it.not_before = date_time_ymd(3000, 1, 1), false),
        (
            "for code",
            &[1, 2, 3],
            |it| it.extended_key_usages = vec![ExtendedKeyUsagePurpose::CodeSigning],
            false,
        ),
        ("no CA", &[1, 2], |it| it.is_ca = IsCa::ExplicitNoCa, false),
        ("signs only lists", &[1, 2], |it| it.key_usages = vec![KeyUsagePurpose::CrlSign], false),
        ("allows no intermediate", &[1], |it| it.is_ca = IsCa::Ca(BasicConstraints::Constrained(0)), false),
        ("allows one intermediate", &[1], |it| it.is_ca = IsCa::Ca(BasicConstraints::Constrained(1)), true),
    ];
    for (case, serials, change, is_accepted) in cases {
        for serial in serials {
            let chain = Chain::changed(*serial, change);
            chain.assert_verdict(&chain.options, is_accepted, &format!("certificate {serial} {case}")).await;
        }
    }
}

#[tokio::test]
async fn a_revoked_leaf_or_intermediate_is_refused() {
    let chain = Chain::new();
    for (serial, is_accepted) in [(2, false), (3, false), (4, true)] {
        let list = oxetcd_tls::Authority::new("any").unwrap().revoke(&[serial]).unwrap();
        let judge = TlsOptions { crl_file: chain.write("list", list), ..chain.options.clone() };
        chain.assert_verdict(&judge, is_accepted, &format!("{serial} is revoked")).await;
    }
}

/// A server with a revocation list, and its notice that a connection's certificate was revoked.
struct OpenConnection {
    chain: Chain,
    server: ServerTls,
    revocation: oxetcd_tls::Revocation,
}

impl OpenConnection {
    /// Starts a server that has announced the list `first`, and connects after `second` has replaced that list.
    async fn after_lists(first: &[u64], second: &[u64]) -> OpenConnection {
        let chain = Chain::new();
        let options = TlsOptions { crl_file: Some(revoke(&chain, first)), ..chain.options.clone() };
        let server = ServerTls::new(options).unwrap();
        server.announce_revocations();
        revoke(&chain, second);
        let client = ClientTls::new(chain.options.clone(), Protocol::Http1).unwrap();
        let (near, far) = duplex(BUFFER_BYTES);
        let (accepted, _connected) = tokio::join!(server.accept(far, None), client.connect(near, HOST));
        let revocation =
            accepted.ok().and_then(|accepted| accepted.revocation).expect("accepted, with a list");
        OpenConnection { chain, server, revocation }
    }

    fn is_revoked(&mut self) -> bool {
        self.server.announce_revocations();
        let mut context = std::task::Context::from_waker(std::task::Waker::noop());
        self.revocation.as_mut().poll(&mut context).is_ready()
    }
}

/// Replaces the revocation list by a new file, which a server notices even within one tick of the file times.
fn revoke(chain: &Chain, serials: &[u64]) -> PathBuf {
    let list = oxetcd_tls::Authority::new("any").unwrap().revoke(serials).unwrap();
    let next = chain.write("next", list).unwrap();
    let path = next.with_file_name("list");
    fs::rename(next, &path).unwrap();
    path
}

#[tokio::test]
async fn revoking_a_leaf_or_intermediate_ends_an_open_connection() {
    for (serial, is_revoked) in [(2, true), (3, true), (4, false)] {
        let mut connection = OpenConnection::after_lists(&[9], &[9]).await;
        assert!(!connection.is_revoked());
        revoke(&connection.chain, &[9, serial]);
        assert_eq!(connection.is_revoked(), is_revoked, "{serial} is revoked");
    }
}

#[tokio::test]
async fn neither_an_earlier_nor_an_unreadable_list_ends_an_open_connection() {
    let mut connection = OpenConnection::after_lists(&[2, 3], &[9]).await;
    let mut context = std::task::Context::from_waker(std::task::Waker::noop());
    assert!(connection.revocation.as_mut().poll(&mut context).is_pending(), "the earlier list counts");
    connection.chain.write("list", "damaged".to_owned());
    assert!(!connection.is_revoked());
    revoke(&connection.chain, &[3]);
    assert!(connection.is_revoked());
}

#[tokio::test]
async fn an_allowed_name_must_match_whole_and_in_a_verified_certificate() {
    let chain = Chain::new();
    for name in ["alice", "ali", "lice", "alice2", "Alice", "intermediate", HOST, "local"] {
        let by_cn = TlsOptions { allowed_cns: vec![name.to_owned()], ..chain.options.clone() };
        let by_host = TlsOptions { allowed_hostnames: vec![name.to_owned()], ..chain.options.clone() };
        for (judge, is_accepted) in [(by_cn, name == "alice"), (by_host, name == HOST)] {
            chain.assert_verdict(&judge, is_accepted, name).await;
            let unverified = TlsOptions { insecure_skip_verify: true, ..judge };
            assert_eq!(handshake(&chain.options, &unverified, Ipv4Addr::LOCALHOST).await, None, "{name}");
        }
    }
}

#[tokio::test]
async fn without_a_trusted_ca_only_the_systems_are_trusted() {
    let chain = Chain::new();
    let judge = TlsOptions { trusted_ca_file: None, client_cert_auth: true, ..chain.options.clone() };
    chain.assert_verdict(&judge, false, "no trusted CA").await;
}

#[tokio::test]
async fn a_trusted_ca_requires_a_certificate_which_names_a_user_only_on_request() {
    let chain = Chain::new();
    let anonymous = TlsOptions { cert_file: None, key_file: None, ..chain.options.clone() };
    for client_cert_auth in [false, true] {
        // Skipping verification concerns only outgoing connections.
        let server = TlsOptions { client_cert_auth, insecure_skip_verify: true, ..chain.options.clone() };
        let identity = handshake(&server, &chain.options, Ipv4Addr::LOCALHOST).await.unwrap();
        assert_eq!(identity.common_name.as_deref(), client_cert_auth.then_some("alice"));
        assert_eq!(handshake(&server, &anonymous, Ipv4Addr::LOCALHOST).await, None);
        let other = Chain::new();
        let foreign = TlsOptions { insecure_skip_verify: true, ..other.options.clone() };
        assert_eq!(handshake(&server, &foreign, Ipv4Addr::LOCALHOST).await, None);
    }
}

#[tokio::test]
async fn the_name_of_a_peer_must_resolve_to_its_address() {
    let chain = Chain::new();
    let server = TlsOptions { check_caller_address: true, ..chain.options.clone() };
    assert!(handshake(&server, &chain.options, Ipv4Addr::LOCALHOST).await.is_some());
    assert!(handshake(&server, &chain.options, Ipv4Addr::new(192, 0, 2, 1)).await.is_none());
}

#[tokio::test]
async fn a_client_takes_its_certificates_from_memory() {
    let chain = Chain::new();
    let read = |path: &Option<PathBuf>| Some(fs::read(path.as_ref().unwrap()).unwrap());
    let pem = TlsPem {
        trusted_ca: read(&chain.options.trusted_ca_file),
        cert: read(&chain.options.cert_file),
        key: read(&chain.options.key_file),
    };
    let load = |pem| ClientTls::with_pem(pem, TlsOptions::default(), Protocol::Grpc);
    let server = ServerTls::new(TlsOptions { client_cert_auth: true, ..chain.options.clone() }).unwrap();
    let user = async |pem| {
        let client = load(pem).unwrap();
        let (near, far) = duplex(BUFFER_BYTES);
        let (accepted, _) = tokio::join!(server.accept(far, None), client.connect(near, HOST));
        accepted.ok()?.identity.common_name
    };
    assert_eq!(user(pem.clone()).await.as_deref(), Some("alice"));

    let other = Chain::new();
    assert_eq!(user(TlsPem { trusted_ca: read(&other.options.trusted_ca_file), ..pem.clone() }).await, None);
    for (pem, cause) in [
        (
            TlsPem { key: read(&other.options.key_file), ..pem.clone() },
            "TlsPem::key: tls: private key does not",
        ),
        (TlsPem { key: None, ..pem.clone() }, "must both be present[key: , cert: TlsPem::cert]"),
        (
            TlsPem { trusted_ca: Some(Vec::new()), ..pem.clone() },
            "TlsPem::trusted_ca: tls: failed to find any PEM",
        ),
    ] {
        let error = load(pem).unwrap_err().to_string();
        assert!(error.contains(cause), "{error}");
    }
}
