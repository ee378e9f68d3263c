//! Our crypto provider against the one that comes with rustls, in every cipher suite.
#![expect(deprecated, reason = "the other side is plain rustls, without our key exchange")]

use oxetcd_tls::{ServerTls, TlsOptions};
use rustls::{
    ClientConfig, RootCertStore, SupportedCipherSuite,
    crypto::{CryptoProvider, SupportedKxGroup, ring},
};
use std::{fs, io, path::Path, sync::Arc};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio_rustls::{TlsConnector, client};

/// Holds all that a test sends, so that one task can play both sides in turn.
const BUFFER_BYTES: usize = 1 << 20;

/// Connects a client of rustls's provider, which knows only `suite` and `group`, to our server.
async fn connect(
    suite: SupportedCipherSuite,
    group: &'static dyn SupportedKxGroup,
) -> (client::TlsStream<DuplexStream>, oxetcd_tls::TlsStream<DuplexStream>) {
    let is_rsa = format!("{suite:?}").contains("_RSA_");
    let name = if is_rsa { "rsa2048" } else { "p256" };
    let key_file = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("testdata/keys/{name}.key"));
    let key = rcgen::KeyPair::from_pem(&fs::read_to_string(&key_file).unwrap()).unwrap();
    let cert = rcgen::CertificateParams::new(["localhost".to_owned()]).unwrap().self_signed(&key).unwrap();
    let cert_file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&cert_file, cert.pem()).unwrap();
    let options = TlsOptions {
        cert_file: Some(cert_file.path().to_owned()),
        key_file: Some(key_file),
        ..TlsOptions::default()
    };
    let server = ServerTls::new(options).unwrap();

    let provider =
        CryptoProvider { cipher_suites: vec![suite], kx_groups: vec![group], ..ring::default_provider() };
    let mut roots = RootCertStore::empty();
    roots.add(cert.der().clone()).unwrap();
    let config = ClientConfig::builder_with_provider(provider.into());
    let config = config.with_protocol_versions(&[suite.version()]).unwrap();
    let client = TlsConnector::from(Arc::new(config.with_root_certificates(roots).with_no_client_auth()));

    let (near, far) = duplex(BUFFER_BYTES);
    let (connected, accepted) =
        tokio::join!(client.connect("localhost".try_into().unwrap(), near), server.accept(far, None));
    (connected.unwrap(), accepted.unwrap_or_else(|rejected| panic!("{suite:?}: {}", rejected.error)).stream)
}

#[tokio::test]
async fn every_suite_carries_data_both_ways() -> io::Result<()> {
    // Nine suites meet each of the three groups.
    for (suite, group) in ring::ALL_CIPHER_SUITES.iter().zip(ring::ALL_KX_GROUPS.iter().cycle()) {
        let (mut client, mut server) = connect(*suite, *group).await;
        // The larger sizes fill a record exactly, and overflow it.
        for size in [1, 100, 1 << 14, (1 << 14) + 1, 50_000] {
            let sent: Vec<u8> = (0..size).map(|index| (index % 251) as u8).collect();
            let mut received = vec![0; size];
            client.write_all(&sent).await?;
            client.flush().await?;
            server.read_exact(&mut received).await?;
            assert!(received == sent, "{suite:?}, {size} bytes to the server");
            received.fill(0);
            server.write_all(&sent).await?;
            server.flush().await?;
            client.read_exact(&mut received).await?;
            assert!(received == sent, "{suite:?}, {size} bytes to the client");
        }
    }
    Ok(())
}

/// The record in which `client` would send `content`.
fn record(client: &mut client::TlsStream<DuplexStream>, content: &[u8]) -> io::Result<Vec<u8>> {
    let connection = client.get_mut().1;
    io::Write::write_all(&mut connection.writer(), content)?;
    let mut record = Vec::new();
    connection.write_tls(&mut record)?;
    Ok(record)
}

#[tokio::test]
async fn a_changed_shortened_or_reordered_record_is_refused() -> io::Result<()> {
    const HEADER_BYTES: usize = 5;
    for suite in ring::ALL_CIPHER_SUITES.iter().filter(|suite| !format!("{suite:?}").contains("_RSA_")) {
        for damage in ["first byte", "last byte", "shortened", "reordered"] {
            let (mut client, mut server) = connect(*suite, ring::kx_group::SECP256R1).await;
            let mut sent = record(&mut client, b"first")?;
            match damage {
                "first byte" => sent[HEADER_BYTES] ^= 1,
                "last byte" => *sent.last_mut().unwrap() ^= 1,
                "shortened" => sent = [&sent[..3], &[0, 7], &sent[HEADER_BYTES..][..7]].concat(),
                _ => sent = record(&mut client, b"second")?,
            }
            client.get_mut().0.write_all(&sent).await?;
            let error = server.read_u8().await.expect_err(damage);
            assert!(error.to_string().contains("cannot decrypt"), "{suite:?}, {damage}: {error}");
        }
    }
    Ok(())
}

/// TLS 1.2 with AES-GCM shows a part of each nonce. If one repeated, the other side would not notice, but the
/// key would be broken.
#[tokio::test]
async fn no_explicit_nonce_repeats() -> io::Result<()> {
    let suite = ring::cipher_suite::TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256;
    let (mut client, mut server) = connect(suite, ring::kx_group::SECP256R1).await;
    let mut nonces = std::collections::HashSet::new();
    for _ in 0..300 {
        server.write_all(b"x").await?;
        server.flush().await?;
        // A header, the nonce, one byte and the tag.
        let mut record = [0; 5 + 8 + 1 + 16];
        client.get_mut().0.read_exact(&mut record).await?;
        assert!(nonces.insert(record[5..13].to_vec()));
    }
    Ok(())
}
