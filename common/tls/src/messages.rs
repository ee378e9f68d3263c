//! Translates TLS errors to Go's messages, which operators and scripts search for.

use crate::x509::{Purpose, VerifyError};
use oxetcd_gotext::os::causes;
use rustls::{
    AlertDescription, CertificateError, Error, InvalidMessage, PeerIncompatible, pki_types::ServerName,
};
use std::{io, net::Ipv4Addr};

const UNTRUSTED: &str = "tls: failed to verify certificate: x509";

/// Marks a rejection by a rule of our own: no server can have these addresses. The error has no other room
/// for the kind of rejection.
const OWN_RULES: [(Ipv4Addr, Option<Rejection>); 4] = [
    (Ipv4Addr::BROADCAST, None),
    (Ipv4Addr::new(255, 255, 255, 1), Some(Rejection::Expired)),
    (Ipv4Addr::new(255, 255, 255, 2), Some(Rejection::UnknownAuthority)),
    (Ipv4Addr::new(255, 255, 255, 3), Some(Rejection::Unsupported)),
];

/// A rejection that is logged as `text` and sent as the alert "bad certificate", as Go does for a failed
/// verification callback. This is the only rustls error that maps to that alert and can carry a message.
pub(crate) fn refusal(text: impl Into<String>) -> Error {
    refusal_for(None, text)
}

fn refusal_for(rejection: Option<Rejection>, text: impl Into<String>) -> Error {
    let (address, _) = OWN_RULES.into_iter().find(|(_, kind)| *kind == rejection).unwrap_or(OWN_RULES[0]);
    let expected = ServerName::IpAddress(address.into());
    CertificateError::NotValidForNameContext { expected, presented: vec![text.into()] }.into()
}

/// The error for an untrusted chain. Go sends the alerts for an expired certificate and an unknown CA only to
/// clients.
pub(crate) fn untrusted(error: &VerifyError, purpose: Purpose) -> Error {
    match (error, purpose) {
        (VerifyError::UnknownAuthority, Purpose::Client) => CertificateError::UnknownIssuer.into(),
        (VerifyError::Expired, Purpose::Client) => CertificateError::Expired.into(),
        _ => {
            let rejection = match error {
                VerifyError::Expired => Some(Rejection::Expired),
                VerifyError::UnknownAuthority => Some(Rejection::UnknownAuthority),
                VerifyError::UnsupportedKey(_) | VerifyError::UnsupportedSignature(_) => {
                    Some(Rejection::Unsupported)
                }
                _ => None,
            };
            refusal_for(rejection, format!("{UNTRUSTED}: {error}"))
        }
    }
}

/// The text and the kind of a [`refusal`].
fn own_rule(reason: &CertificateError) -> Option<(&str, Option<Rejection>)> {
    let CertificateError::NotValidForNameContext { expected: ServerName::IpAddress(address), presented } =
        reason
    else {
        return None;
    };
    let (_, rejection) = OWN_RULES.into_iter().find(|(own, _)| *address == (*own).into())?;
    Some((presented.first()?, rejection))
}

/// The failures of a handshake that have a remedy of their own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rejection {
    /// The certificate has expired, or is not yet valid.
    Expired,
    /// No trusted CA has signed the certificate.
    UnknownAuthority,
    /// A key or a signature in the chain is insecure or unsupported.
    Unsupported,
    /// The server demands a client certificate.
    CertificateRequired,
    /// The server does not speak TLS.
    NotTls,
}

impl Rejection {
    /// The rejection behind an error of a connection, which may be wrapped in other errors.
    pub fn of(error: &(dyn std::error::Error + 'static)) -> Option<Rejection> {
        causes(error).find_map(|cause| match cause.downcast_ref::<WithGoMessage>() {
            Some(WithGoMessage(inner)) => Rejection::of(inner),
            None => match cause.downcast_ref()? {
                Error::AlertReceived(AlertDescription::CertificateRequired) => {
                    Some(Rejection::CertificateRequired)
                }
                Error::InvalidMessage(InvalidMessage::InvalidContentType) => Some(Rejection::NotTls),
                Error::InvalidCertificate(CertificateError::Expired) => Some(Rejection::Expired),
                Error::InvalidCertificate(CertificateError::UnknownIssuer) => {
                    Some(Rejection::UnknownAuthority)
                }
                Error::InvalidCertificate(reason) => own_rule(reason)?.1,
                _ => None,
            },
        })
    }
}

/// A TLS error that prints as it does in Go.
#[derive(Debug, thiserror::Error)]
#[error("{}", of(.0))]
pub(crate) struct WithGoMessage(pub(crate) io::Error);

/// The message of a failed handshake.
pub(crate) fn of(error: &io::Error) -> String {
    match error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()) {
        Some(inner) => of_tls(inner),
        None if error.kind() == io::ErrorKind::UnexpectedEof => "EOF".to_owned(),
        None => error.to_string(),
    }
}

pub(crate) fn of_tls(error: &Error) -> String {
    match error {
        Error::InvalidCertificate(reason) => {
            if let Some((text, _)) = own_rule(reason) {
                return text.to_owned();
            }
            format!("{UNTRUSTED}: {}", of_certificate(reason))
        }
        Error::AlertReceived(alert) => format!("remote error: tls: {}", of_alert(*alert)),
        Error::NoCertificatesPresented => "tls: client didn't provide a certificate".to_owned(),
        Error::InvalidMessage(InvalidMessage::InvalidContentType) => {
            "tls: first record does not look like a TLS handshake".to_owned()
        }
        Error::PeerIncompatible(PeerIncompatible::NoCipherSuitesInCommon) => {
            "tls: no cipher suite supported by both client and server: ECDHE with AES-GCM or ChaCha20 is required".to_owned()
        }
        Error::PeerIncompatible(what) => format!("tls: incompatible peer: {what:?}"),
        other => format!("tls: {other}"),
    }
}

fn of_certificate(reason: &CertificateError) -> String {
    match reason {
        CertificateError::UnknownIssuer => VerifyError::UnknownAuthority.to_string(),
        CertificateError::Expired => VerifyError::Expired.to_string(),
        other => other.to_string(),
    }
}

fn of_alert(alert: AlertDescription) -> String {
    match alert {
        AlertDescription::BadCertificate => "bad certificate".to_owned(),
        AlertDescription::CertificateRequired => "certificate required".to_owned(),
        AlertDescription::CertificateExpired => "expired certificate".to_owned(),
        AlertDescription::CertificateRevoked => "revoked certificate".to_owned(),
        AlertDescription::CertificateUnknown => "unknown certificate".to_owned(),
        AlertDescription::UnknownCA => "unknown certificate authority".to_owned(),
        AlertDescription::HandshakeFailure => "handshake failure".to_owned(),
        AlertDescription::ProtocolVersion => "protocol version not supported".to_owned(),
        AlertDescription::UnsupportedCertificate => "unsupported certificate".to_owned(),
        AlertDescription::DecryptError => "error decrypting message".to_owned(),
        AlertDescription::DecodeError => "error decoding message".to_owned(),
        AlertDescription::NoApplicationProtocol => "no application protocol".to_owned(),
        AlertDescription::AccessDenied => "access denied".to_owned(),
        AlertDescription::InternalError => "internal error".to_owned(),
        other => format!("{other:?}"),
    }
}
