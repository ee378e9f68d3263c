#![doc = include_str!("../README.md")]

pub mod client;
mod cork;
mod corked;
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
