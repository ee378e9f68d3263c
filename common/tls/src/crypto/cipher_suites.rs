//! The cipher suites: which cipher, hash and signatures each name stands for.

use super::{
    digests::{SHA256, SHA384},
    records::{AES_128_GCM, AES_256_GCM, CHACHA20_POLY1305},
};
use rustls::{
    CipherSuite, CipherSuiteCommon, SignatureScheme, SupportedCipherSuite, Tls12CipherSuite,
    Tls13CipherSuite,
    crypto::{KeyExchangeAlgorithm, tls12::PrfUsingHmac, tls13::HkdfUsingHmac},
};

/// The number of full records that one AES-GCM key may encrypt (RFC 8446, 5.5). After that, rustls changes
/// the key in TLS 1.3, and closes the connection in TLS 1.2.
const GCM_RECORDS: u64 = 1 << 24;
/// With ChaCha20, the sequence numbers run out before the key is worn out.
const CHACHA_RECORDS: u64 = u64::MAX;

/// The signatures that TLS 1.2 allows in the suites with `ECDSA` in their names.
const ECDSA: &[SignatureScheme] = &[
    SignatureScheme::ED25519,
    SignatureScheme::ECDSA_NISTP521_SHA512,
    SignatureScheme::ECDSA_NISTP384_SHA384,
    SignatureScheme::ECDSA_NISTP256_SHA256,
];
/// The same for the suites with `RSA` in their names.
const RSA: &[SignatureScheme] = &[
    SignatureScheme::RSA_PSS_SHA512,
    SignatureScheme::RSA_PSS_SHA384,
    SignatureScheme::RSA_PSS_SHA256,
    SignatureScheme::RSA_PKCS1_SHA512,
    SignatureScheme::RSA_PKCS1_SHA384,
    SignatureScheme::RSA_PKCS1_SHA256,
];

macro_rules! common {
    ($name:ident, $hash:ident, $limit:ident) => {
        CipherSuiteCommon { suite: CipherSuite::$name, hash_provider: &$hash, confidentiality_limit: $limit }
    };
}

macro_rules! tls13 {
    ($name:ident, $cipher:ident, $hash:ident, $limit:ident) => {
        SupportedCipherSuite::Tls13(&Tls13CipherSuite {
            common: common!($name, $hash, $limit),
            hkdf_provider: &HkdfUsingHmac(&$hash),
            aead_alg: &$cipher,
            quic: None,
        })
    };
}

macro_rules! tls12 {
    ($name:ident, $signatures:ident, $cipher:ident, $hash:ident, $limit:ident) => {
        SupportedCipherSuite::Tls12(&Tls12CipherSuite {
            common: common!($name, $hash, $limit),
            prf_provider: &PrfUsingHmac(&$hash),
            kx: KeyExchangeAlgorithm::ECDHE,
            sign: $signatures,
            aead_alg: &$cipher,
        })
    };
}

/// All supported suites, in order of preference.
pub(crate) static CIPHER_SUITES: &[SupportedCipherSuite] = &[
    tls13!(TLS13_AES_256_GCM_SHA384, AES_256_GCM, SHA384, GCM_RECORDS),
    tls13!(TLS13_AES_128_GCM_SHA256, AES_128_GCM, SHA256, GCM_RECORDS),
    tls13!(TLS13_CHACHA20_POLY1305_SHA256, CHACHA20_POLY1305, SHA256, CHACHA_RECORDS),
    tls12!(TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, ECDSA, AES_256_GCM, SHA384, GCM_RECORDS),
    tls12!(TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, ECDSA, AES_128_GCM, SHA256, GCM_RECORDS),
    tls12!(TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256, ECDSA, CHACHA20_POLY1305, SHA256, CHACHA_RECORDS),
    tls12!(TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384, RSA, AES_256_GCM, SHA384, GCM_RECORDS),
    tls12!(TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, RSA, AES_128_GCM, SHA256, GCM_RECORDS),
    tls12!(TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256, RSA, CHACHA20_POLY1305, SHA256, CHACHA_RECORDS),
];
