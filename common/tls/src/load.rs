//! Loads certificates, keys, CAs and revocation lists from files or from memory.

use crate::{
    TlsError,
    crypto::KEY_RULE,
    pem::{self, Block},
    x509::{Certificate, ParseError, revoked_serials},
};
use parking_lot::Mutex;
use rustls::{
    crypto::CryptoProvider,
    pki_types::{CertificateDer, PrivateKeyDer},
    sign::{CertifiedKey, SingleCertAndKey},
};
use std::{
    collections::HashSet,
    path::{Path, PathBuf},
    time::{SystemTime, UNIX_EPOCH},
};

/// Where PEM text comes from.
#[derive(Clone, Copy)]
pub(crate) enum Source<'a> {
    File(&'a Path),
    /// `name` stands in for a path in messages.
    Memory {
        name: &'static str,
        text: &'a [u8],
    },
}

impl<'a> Source<'a> {
    /// The text in memory if there is any, or else the file.
    pub(crate) fn of(
        name: &'static str,
        text: &'a Option<Vec<u8>>,
        file: &'a Option<PathBuf>,
    ) -> Option<Self> {
        text.as_deref().map(|text| Source::Memory { name, text }).or(file.as_deref().map(Source::File))
    }

    pub(crate) fn name(self) -> &'a Path {
        match self {
            Source::File(path) => path,
            Source::Memory { name, .. } => Path::new(name),
        }
    }

    fn read(self) -> Result<Vec<u8>, TlsError> {
        match self {
            Source::File(path) => read(path),
            Source::Memory { text, .. } => Ok(text.to_vec()),
        }
    }
}

fn read(path: &Path) -> Result<Vec<u8>, TlsError> {
    oxetcd_gotext::input::Limit::Certificates
        .read_file(path)
        .map_err(|error| TlsError::Read { path: path.to_owned(), error })
}

fn content(path: &Path, problem: impl std::fmt::Display) -> TlsError {
    TlsError::Content { path: path.to_owned(), problem: problem.to_string() }
}

/// The PEM blocks with one of these `labels`. Others are logged, except for keys and their parameters, which
/// often share a file with the certificate.
fn blocks(path: &Path, bytes: &[u8], labels: &[&str]) -> Result<Vec<Block>, TlsError> {
    let mut blocks = pem::blocks(bytes).map_err(|problem| content(path, problem))?;
    blocks.retain(|Block { number, label, .. }| {
        let is_wanted = labels.contains(&label.as_str());
        if !is_wanted && !label.ends_with(" KEY") && !label.ends_with("PARAMETERS") && label != "PRIVATE KEY"
        {
            let file = path.display();
            tracing::warn!(%file, "ignoring PEM block {number}: expected {}, found {label}", labels[0]);
        }
        is_wanted
    });
    Ok(blocks)
}

/// PEM labels of certificates. The last is OpenSSL's, for a CA certificate followed by trust settings.
const LABELS: [&str; 3] = ["CERTIFICATE", "X509 CERTIFICATE", TRUSTED];
const TRUSTED: &str = "TRUSTED CERTIFICATE";

fn parse(path: &Path, block: &Block) -> Result<Certificate, TlsError> {
    Certificate::parse(&block.der).map_err(|error| {
        let advice = match error {
            ParseError::TrailingData if block.label == TRUSTED => {
                ": OpenSSL's trust settings are not supported; remove a rejected authority, and convert a trusted one with \
                 openssl x509"
            }
            _ => "",
        };
        content(path, format!("block {}: {error}{advice}", block.number))
    })
}

/// The leaf certificate and the whole chain to present. Only the leaf is parsed; the other side verifies the
/// rest.
pub(crate) fn chain(source: Source<'_>) -> Result<(Certificate, Vec<CertificateDer<'static>>), TlsError> {
    let blocks = certificates(source, &LABELS[..2])?;
    Ok((parse(source.name(), &blocks[0])?, blocks.into_iter().map(|block| block.der.into()).collect()))
}

/// The certificate blocks of a file; an error if there is none.
fn certificates(source: Source<'_>, labels: &[&str]) -> Result<Vec<Block>, TlsError> {
    let path = source.name();
    let bytes = source.read()?;
    let found = blocks(path, &bytes, labels)?;
    if !found.is_empty() {
        return Ok(found);
    }
    let text = String::from_utf8_lossy(&bytes);
    Err(content(
        path,
        match () {
            () if text.contains("PRIVATE KEY-----") => {
                "tls: failed to find certificate PEM data in certificate input, but did find a private key; PEM inputs may have \
             been switched"
            }
            () if bytes.first() == Some(&0x30) => {
                "tls: failed to find any PEM data in certificate input; it seems to be DER, which openssl x509 -inform der turns \
             into PEM"
            }
            () => "tls: failed to find any PEM data in certificate input",
        },
    ))
}

/// The common name of a certificate's subject, if it has one.
///
/// # Errors
/// When the file cannot be read or holds something else.
pub fn certificate_name(path: &Path) -> Result<Option<String>, TlsError> {
    Ok(Some(chain(Source::File(path))?.0.common_name).filter(|name| !name.is_empty()))
}

/// Loads a certificate chain and the private key that matches its leaf.
pub(crate) fn pair(
    cert: Source<'_>,
    key: Source<'_>,
    provider: &CryptoProvider,
) -> Result<SingleCertAndKey, TlsError> {
    let (leaf, chain) = chain(cert)?;
    let bytes = key.read()?;
    let key = key.name();
    let keys =
        blocks(key, &bytes, &["PRIVATE KEY", "RSA PRIVATE KEY", "EC PRIVATE KEY", "ENCRYPTED PRIVATE KEY"])?;
    if keys.is_empty() {
        return Err(content(
            key,
            match String::from_utf8_lossy(&bytes).contains("-----BEGIN CERTIFICATE") {
                true => "tls: found a certificate rather than a key in the PEM for the private key",
                false => "tls: failed to find any PEM data in key input",
            },
        ));
    }
    let mut problem = "tls: private key does not match public key".to_owned();
    for block in keys {
        if block.is_encrypted {
            problem = "the private key is encrypted, which is not supported: decrypt it, for example with openssl pkey"
                .to_owned();
            continue;
        }
        let der = PrivateKeyDer::try_from(block.der).ok();
        let loaded = der.and_then(|der| provider.key_provider.load_private_key(der).ok());
        match loaded {
            None => {
                problem = format!("tls: failed to parse private key in block {}: {KEY_RULE}", block.number)
            }
            Some(key) => {
                let matches_leaf = key.public_key().is_none_or(|public| *public == *leaf.key.encoded);
                if matches_leaf {
                    return Ok(CertifiedKey::new(chain, key).into());
                }
            }
        }
    }
    Err(content(key, problem))
}

/// Parses every certificate of a file.
pub(crate) fn all(source: Source<'_>) -> Result<Vec<Certificate>, TlsError> {
    certificates(source, &LABELS)?.iter().map(|block| parse(source.name(), block)).collect()
}

/// Loads CA certificates; an error if there is none, or one is malformed.
pub(crate) fn authorities(source: Source<'_>) -> Result<Vec<Certificate>, TlsError> {
    let path = source.name();
    let found = all(source)?;
    let now_s = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |now| now.as_secs() as i64);
    for authority in &found {
        let name = &authority.common_name;
        if authority.validity_s.end <= now_s && authority.may_sign() {
            tracing::warn!(file = %path.display(), name, "CA certificate has expired; certificates that it signed are rejected");
        }
    }
    Ok(found)
}

/// The system's trusted CA certificates.
pub(crate) fn system_authorities() -> Vec<Certificate> {
    /// Stands in when a later load finds none, which would otherwise leave a reloaded configuration without
    /// authorities.
    static LAST: Mutex<Vec<CertificateDer<'static>>> = Mutex::new(Vec::new());
    let loaded = rustls_native_certs::load_native_certs();
    let mut last = LAST.lock();
    if !loaded.certs.is_empty() {
        *last = loaded.certs;
    } else if !last.is_empty() {
        tracing::warn!("found none of the system's CA certificates; keeping the previous ones");
    }
    last.iter().filter_map(|der| Certificate::parse(der).ok()).collect()
}

/// Revoked serial numbers from all CRLs in a file. As in etcd, the file is trusted: signatures are not
/// checked.
///
/// # Errors
/// When the file has no CRL, or a malformed one.
pub(crate) fn revoked(path: &Path) -> Result<HashSet<Vec<u8>>, TlsError> {
    let bytes = read(path)?;
    let lists = match bytes.first() {
        Some(0x30) => vec![bytes],
        _ => blocks(path, &bytes, &["X509 CRL", "CRL"])?.into_iter().map(|block| block.der).collect(),
    };
    if lists.is_empty() {
        return Err(content(path, "no certificate revocation list found"));
    }
    let mut revoked = HashSet::new();
    for (index, der) in lists.iter().enumerate() {
        let serials = revoked_serials(der);
        revoked.extend(
            serials.map_err(|error| content(path, format!("revocation list {}: {error}", index + 1)))?,
        );
    }
    Ok(revoked)
}
