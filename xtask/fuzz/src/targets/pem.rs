//! TLS files: the input is loaded as certificate, authority, revocation list and key.
//!
//! DER is wrapped in PEM first, so that mutations reach the ASN.1 instead of breaking the base64.

use crate::MemoryBound;
use oxetcd_tls::{Authority, Issued, ServerTls, Subject, TlsOptions, certificate_name};
use std::sync::LazyLock;

/// The heap limit.
pub const MEMORY: MemoryBound = MemoryBound { factor: 128, constant_kib: 1024 };

/// Valid files for the roles that the input does not fill.
static OWN: LazyLock<Issued> = LazyLock::new(|| {
    let subject = Subject { common_name: "member".to_owned(), hosts: Vec::new(), expired: false, serial: 1 };
    Authority::new("authority").and_then(|authority| authority.issue(&subject)).expect("the subject is valid")
});

/// Runs the target; true if the input was accepted.
pub fn run(input: &[u8]) -> bool {
    MEMORY.check(input, parse)
}

fn parse(input: &[u8]) -> bool {
    let dir = tempfile::tempdir().expect("there is a temporary directory");
    let file = |name: &str, bytes: &[u8]| {
        let path = dir.path().join(name);
        std::fs::write(&path, bytes).expect("the directory is writable");
        Some(path)
    };
    let wrapped = |label: &str| match input.first() {
        Some(0x30) => file(label, pem::encode(&pem::Pem::new(label, input)).as_bytes()),
        _ => file(label, input),
    };
    let own = file("own", format!("{}{}", OWN.cert, OWN.key).as_bytes());
    let cert = wrapped("CERTIFICATE");
    let _ = cert.as_deref().map(certificate_name);
    // With an explicit CA, the system's CAs are not read.
    let valid = TlsOptions {
        cert_file: own.clone(),
        key_file: own.clone(),
        trusted_ca_file: own,
        ..TlsOptions::default()
    };
    let roles = [
        TlsOptions { trusted_ca_file: cert, ..valid.clone() },
        TlsOptions { crl_file: file("crl", input), ..valid.clone() },
        TlsOptions { key_file: wrapped("PRIVATE KEY"), ..valid },
    ];
    roles.map(|options| ServerTls::new(options).is_ok()).contains(&true)
}
