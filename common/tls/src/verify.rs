//! The certificate verifiers for rustls: they check the chain ([`Verifier`]) and then the [`Rules`]. They
//! also verify handshake signatures, for certificates of any X.509 version.

use crate::{
    messages,
    rules::Rules,
    x509::{Certificate, Purpose, Verifier},
};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme,
    client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    crypto::{CryptoProvider, WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key},
    pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime},
    server::danger::{ClientCertVerified, ClientCertVerifier},
};
use std::sync::Arc;

/// How a server's certificate must match the host that was dialled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum NameCheck {
    /// By a subject alternative name, as in Go. This is the default.
    AltNames,
    /// By its common name if it has no alternative names, as in libpq.
    AltNamesOrCommonName,
    /// Not at all: only the chain is verified.
    Skip,
}

/// The checks that client and server certificates have in common.
#[derive(Debug)]
pub(crate) struct Validator {
    provider: Arc<CryptoProvider>,
    /// `None` accepts any chain, for any name.
    authorities: Option<Vec<Certificate>>,
    rules: Arc<Rules>,
}

impl Validator {
    pub(crate) fn new(
        provider: Arc<CryptoProvider>,
        authorities: Option<Vec<Certificate>>,
        rules: Arc<Rules>,
    ) -> Validator {
        Validator { provider, authorities, rules }
    }

    fn algorithms(&self) -> WebPkiSupportedAlgorithms {
        self.provider.signature_verification_algorithms
    }

    /// Checks the chain of a server that was dialled as `host`, or else of a client.
    fn check(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: Option<(&str, NameCheck)>,
        now: UnixTime,
    ) -> Result<(), Error> {
        let purpose = if host.is_some() { Purpose::Server } else { Purpose::Client };
        let leaf = presented(leaf, purpose)?;
        let host = host.and_then(|(host, names)| match names {
            NameCheck::AltNamesOrCommonName if leaf.matches_by_common_name(host) => None,
            NameCheck::AltNames | NameCheck::AltNamesOrCommonName => Some(host),
            NameCheck::Skip => None,
        });
        let intermediates = intermediates.iter().map(|der| presented(der, purpose));
        let intermediates = &intermediates.collect::<Result<Vec<_>, _>>()?;
        if let Some(roots) = &self.authorities {
            let now_s = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
            let verifier =
                Verifier { roots, intermediates, purpose, host, now_s, algorithms: self.algorithms() };
            verifier.verify(&leaf).map_err(|error| messages::untrusted(&error, purpose))?;
        }
        self.rules.check(&leaf, intermediates, self.authorities.is_some())
    }

    fn schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms().supported_schemes()
    }

    fn verify_tls12(
        &self,
        message: &[u8],
        signer: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let key = read(signer)?.key;
        let algorithms = self.algorithms();
        // In TLS 1.2 a scheme names no curve, so several algorithms may be meant.
        let meant = algorithms.mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
        let is_good = meant.flat_map(|(_, algorithms)| *algorithms).any(|algorithm| {
            Some(algorithm.public_key_alg_id()) == key.algorithm
                && algorithm.verify_signature(&key.bytes, message, signed.signature()).is_ok()
        });
        match is_good {
            true => Ok(HandshakeSignatureValid::assertion()),
            false => Err(CertificateError::BadSignature.into()),
        }
    }

    fn verify_tls13(
        &self,
        message: &[u8],
        signer: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let key = read(signer)?.key;
        key.algorithm.ok_or(CertificateError::BadSignature)?;
        let key = SubjectPublicKeyInfoDer::from(key.encoded);
        verify_tls13_signature_with_raw_key(message, &key, signed, &self.algorithms())
    }
}

fn read(der: &CertificateDer<'_>) -> Result<Certificate, Error> {
    Certificate::parse(der).map_err(|_| CertificateError::BadEncoding.into())
}

/// Every certificate of a handshake must be acceptable, even one that no chain needs.
fn presented(der: &CertificateDer<'_>, purpose: Purpose) -> Result<Certificate, Error> {
    let (sender, what) = match purpose {
        Purpose::Client => ("client", "client certificate"),
        Purpose::Server => ("server", "certificate from server"),
    };
    match Certificate::parse(der) {
        Err(error) => Err(messages::refusal(format!("tls: failed to parse {what}: {error}"))),
        Ok(certificate) if certificate.key.is_oversized => Err(messages::refusal(format!(
            "tls: {sender} sent certificate containing RSA key larger than 8192 bits"
        ))),
        Ok(certificate) => Ok(certificate),
    }
}

/// Signatures of clients and of servers are verified the same way.
macro_rules! signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            cert: &CertificateDer<'_>,
            dss: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            self.validator.verify_tls12(message, cert, dss)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            cert: &CertificateDer<'_>,
            dss: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            self.validator.verify_tls13(message, cert, dss)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.validator.schemes()
        }
    };
}

/// Verifies client certificates.
#[derive(Debug)]
pub(crate) struct ClientVerifier {
    validator: Validator,
    /// The subjects of the trusted CAs, which are sent in the certificate request.
    hints: Vec<DistinguishedName>,
}

impl ClientVerifier {
    pub(crate) fn new(validator: Validator) -> ClientVerifier {
        let hints = validator.authorities.iter().flatten().map(|one| one.subject.clone().into()).collect();
        ClientVerifier { validator, hints }
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.hints
    }

    fn verify_client_cert(
        &self,
        end: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.validator.check(end, chain, None, now)?;
        Ok(ClientCertVerified::assertion())
    }

    signatures!();
}

/// Verifies the server certificate of one connection.
#[derive(Debug)]
pub(crate) struct ServerVerifier {
    pub(crate) validator: Arc<Validator>,
    /// The name that was dialled. rustls' own type cannot hold every name that a certificate can.
    pub(crate) host: String,
    pub(crate) names: NameCheck,
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        end: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.validator.check(end, chain, Some((&self.host, self.names)), now)?;
        Ok(ServerCertVerified::assertion())
    }

    signatures!();
}
