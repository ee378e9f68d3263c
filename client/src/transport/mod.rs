//! Connections to members.
//!
//! [`Endpoint`] parses addresses, [`connect`](connector::connect) dials them, [`preface`] waits for the server's first
//! frame, a [`Slot`](slot::Slot) holds one member's connection, and the [`Balancer`] selects a slot.
//! The [`watchdog`] ends a connection that has fallen silent.

mod balancer;
mod connector;
mod endpoint;
mod error;
mod frames;
mod liveness;
mod preface;
mod slot;
#[cfg(feature = "tls")]
mod tls;
mod watchdog;

pub(crate) use balancer::{Balancer, Excluded, Picked};
pub(crate) use connector::connect;
pub(crate) use endpoint::Address;
pub use endpoint::Endpoint;
#[cfg(feature = "tls")]
pub use tls::{FileTls, TlsError, TlsOptions};
