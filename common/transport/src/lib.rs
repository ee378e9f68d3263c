//! Listeners, and HTTP/1.1 and HTTP/2 connections as etcd's clients use them: for the member, the proxies and the client.
//!
//! hyper and h2 speak the protocols. Their defaults suit web servers, and refuse traffic that grpc-go accepts, so
//! `limits.rs` sets them all, and the server puts a frame filter between the socket and h2.

pub mod client;
mod cork;
mod corked;
#[cfg(feature = "server")]
#[allow(deprecated)]
mod deprecated;
#[cfg(feature = "server")]
mod http2;
mod keepalive;
mod limits;
pub mod messages;
#[cfg(feature = "server")]
pub mod server;

/// Public for its fuzz target only.
#[cfg(feature = "server")]
#[doc(hidden)]
pub use http2::Filter;
