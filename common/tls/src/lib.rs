//! TLS for members and clients, on rustls and ring, with etcd's rules: certificate files, reloading, and
//! verification of clients and peers. With the feature `generate`, it also makes certificates.
//!
//! ```
//! use oxetcd_tls::{Authority, Subject};
//!
//! let subject = Subject { hosts: vec!["localhost".into()], ..Default::default() };
//! println!("{}", Authority::new("test").unwrap().issue(&subject).unwrap().cert);
//! ```
//!
//! `TlsOptions` holds file paths and verification rules, `ServerTls` accepts connections, and `ClientTls`
//! opens them. Both check their files at every handshake and reload those that changed, so certificates,
//! keys, CAs and revocation lists rotate without a restart. Only a revocation reaches open connections. If a
//! reload fails, perhaps on a partly written file, the previous state stays in use and the failure is logged
//! and counted (`reloads`). The exception is a revocation list: while it is unreadable, every certificate is
//! rejected.
//!
//! Verification follows etcd. A client certificate is required if a trusted CA is set. Allowed common names,
//! allowed host names and revocations are checked after the chain. A peer's certificate must also match its
//! source address.

mod accept;
#[cfg(feature = "generate")]
mod authority;
mod client;
mod crypto;
mod error;
mod expiry;
#[cfg(test)]
mod judge;
mod load;
mod messages;
mod options;
mod pem;
mod reload;
mod rules;
#[cfg(all(unix, feature = "generate"))]
mod self_signed;
mod suites;
pub mod validity;
mod verify;
mod x509;

pub use accept::{Accepted, ClientCertificate, Identity, NamesOf, Rejected, ServerTls};
#[cfg(feature = "generate")]
pub use authority::{Authority, Issued, Subject};
pub use client::ClientStream;
pub use client::{ClientTls, Protocol};
pub use crypto::X25519MlKem768;
pub use error::TlsError;
pub use expiry::Expiry;
pub use load::certificate_name;
pub use messages::Rejection;
pub use options::{TlsOptions, TlsPem, TlsVersion};
pub use reload::{Reloads, reloads};
pub use rules::Revocation;
#[cfg(all(unix, feature = "generate"))]
pub use self_signed::self_signed;
pub use suites::check_cipher_suites;
pub use tokio_rustls::server::TlsStream;
pub use verify::NameCheck;
