#![doc = include_str!("../README.md")]

mod accept;
mod authority;
mod client;
mod client_stream;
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
#[cfg(unix)]
mod self_signed;
mod suites;
mod verify;
mod x509;

pub use accept::{Accepted, Identity, NamesOf, Rejected, ServerTls};
pub use authority::{Authority, Issued, Subject};
pub use client::{ClientTls, Protocol};
pub use client_stream::ClientStream;
pub use crypto::X25519MlKem768;
pub use error::TlsError;
#[doc(hidden)]
pub use expiry::Expiry;
pub use load::certificate_name;
pub use options::{TlsOptions, TlsVersion};
pub use reload::{Reloads, reloads};
#[cfg(unix)]
pub use self_signed::self_signed;
pub use suites::check_cipher_suites;
pub use tokio_rustls::server::TlsStream;
pub use verify::NameCheck;
