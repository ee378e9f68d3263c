//! Connections to members.
//!
//! [`Endpoint`] parses addresses, [`connect`](connector::connect) dials them, [`preface`] waits for the
//! server's first frame, a [`Slot`](slot::Slot) holds one member's connection, and the [`Balancer`] selects a
//! slot. The [`watchdog`] ends a connection that has fallen silent, and has its [`socket`] reset.

mod balancer;
mod connector;
mod endpoint;
mod error;
mod frames;
mod liveness;
mod preface;
mod slot;
mod socket;
#[cfg(feature = "tls")]
mod tls;
mod watchdog;

pub(crate) use balancer::{Balancer, Excluded, Picked};
pub(crate) use connector::connect;
pub(crate) use endpoint::Address;
pub use endpoint::Endpoint;
pub use error::{DialCause, DialFailure};
pub(crate) use socket::ResetOnClose;
#[cfg(feature = "tls")]
pub use tls::{FileTls, MemoryTls, TlsError, TlsOptions, TlsPem};
