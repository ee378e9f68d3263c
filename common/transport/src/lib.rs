//! Listeners, and HTTP/1.1 and HTTP/2 connections as etcd's clients use them. The member and the proxies
//! listen through this crate, and the client takes its connection limits from it.
//!
//! hyper and h2 speak the protocols. Their defaults suit web servers, and refuse traffic that grpc-go
//! accepts, so this crate sets them all, and the server puts a frame filter between the socket and h2.

pub mod client;
mod cork;
#[cfg(feature = "server")]
mod http2;
mod keepalive;
mod limits;
pub mod messages;
#[cfg(feature = "server")]
pub mod server;

/// Public for its fuzz target only.
#[cfg(feature = "server")]
pub use http2::Filter;
