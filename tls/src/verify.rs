//! Judges certificates: the way to an authority ([`Search`]), then the [`Rules`]. And the signatures of handshakes, by the key of
//! a certificate of any version.

use crate::{
    certificate::{self, Certificate, key_parts},
    chain::{Purpose, Search},
    names,
    rules::Rules,
};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme,
    client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    crypto::{CryptoProvider, WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key},
    pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime},
    server::danger::{ClientCertVerified, ClientCertVerifier},
};
use std::sync::Arc;

/// What callers and servers are judged by.
#[derive(Debug)]
pub(crate) struct Judge {
    provider: Arc<CryptoProvider>,
    authorities: Vec<Certificate>,
    rules: Rules,
}

impl Judge {
    pub(crate) fn new(provider: Arc<CryptoProvider>, authorities: Vec<Certificate>, rules: Rules) -> Judge {
        Judge { provider, authorities, rules }
    }

    fn algorithms(&self) -> WebPkiSupportedAlgorithms {
        self.provider.signature_verification_algorithms
    }

    fn check(
        &self,
        shown: &Certificate,
        between: &[CertificateDer<'_>],
        purpose: Option<Purpose>,
        now: UnixTime,
    ) -> Result<(), Error> {
        let between: Vec<Certificate> = between.iter().filter_map(certificate::read).collect();
        if let Some(purpose) = purpose {
            let search = Search {
                authorities: &self.authorities,
                between: &between,
                purpose,
                now_s: i64::try_from(now.as_secs()).unwrap_or(i64::MAX),
                algorithms: self.algorithms(),
            };
            search.run(shown)?;
        }
        self.rules.check(shown, &between)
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
        let signer = read(signer)?;
        let (key_algorithm, key) = key_parts(&signer.key).ok_or(CertificateError::BadEncoding)?;
        let algorithms = self.algorithms();
        // In TLS 1.2 a scheme names no curve, so several algorithms may be meant.
        let meant = algorithms.mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
        let is_good = meant.flat_map(|(_, algorithms)| *algorithms).any(|algorithm| {
            *algorithm.public_key_alg_id() == *key_algorithm
                && algorithm.verify_signature(key, message, signed.signature()).is_ok()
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
        let key = SubjectPublicKeyInfoDer::from(read(signer)?.key);
        verify_tls13_signature_with_raw_key(message, &key, signed, &self.algorithms())
    }
}

fn read(der: &CertificateDer<'_>) -> Result<Certificate, Error> {
    certificate::read(der).ok_or(CertificateError::BadEncoding.into())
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
            self.judge.verify_tls12(message, cert, dss)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            cert: &CertificateDer<'_>,
            dss: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            self.judge.verify_tls13(message, cert, dss)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.judge.schemes()
        }
    };
}

/// Judges callers.
#[derive(Debug)]
pub(crate) struct Callers {
    judge: Judge,
    /// Names of the authorities, which callers are told.
    hints: Vec<DistinguishedName>,
}

impl Callers {
    pub(crate) fn new(judge: Judge) -> Callers {
        let names = judge.authorities.iter().filter_map(|one| certificate::element(&one.subject));
        let hints = names.map(|(name, _)| DistinguishedName::in_sequence(name)).collect();
        Callers { judge, hints }
    }
}

impl ClientCertVerifier for Callers {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.hints
    }

    fn verify_client_cert(
        &self,
        end: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.judge.check(&read(end)?, chain, Some(Purpose::Callers), now)?;
        Ok(ClientCertVerified::assertion())
    }

    signatures!();
}

/// Judges servers.
#[derive(Debug)]
pub(crate) struct Servers {
    pub(crate) judge: Judge,
    /// Whether any server certificate is accepted.
    pub(crate) trusts_anybody: bool,
}

impl ServerCertVerifier for Servers {
    fn verify_server_cert(
        &self,
        end: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let (shown, purpose) = (read(end)?, (!self.trusts_anybody).then_some(Purpose::Servers));
        self.judge.check(&shown, chain, purpose, now)?;
        if !self.trusts_anybody {
            names::check(&shown, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    signatures!();
}
