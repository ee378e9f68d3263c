//! Listening sockets and the loop that serves them.
//!
//! One port speaks both gRPC (HTTP/2) and plain HTTP/1.1: hyper looks at the first bytes of a connection.
//! Over TLS every request carries an `Arc<Identity>` among its extensions; plain connections cost nothing more than before.

mod burst;
mod coalesce;
mod connection;
mod descriptors;
mod dial;
mod executor;
mod half_close;
mod handshake;
mod listener;
mod secure;
mod serve;
pub mod timeout;
pub mod unary;

pub use burst::Burst;
pub use connection::Remote;
pub use descriptors::raise_limit;
pub use descriptors::room_for_connections;
pub(crate) use dial::Dialer;
pub use listener::{Listener, bind_all};
pub use oxetcd_tls::Identity;
pub use secure::{Secure, count_reloads};
pub use serve::{Answer, ConnectionLimits, Handler, boxed, serve};
