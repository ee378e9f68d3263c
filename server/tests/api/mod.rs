//! What clients call: gRPC, the JSON gateway, WebSockets, leases, locks and the proxies, also with bad input.

mod bad_input;
mod coordination;
mod gateway;
mod gateway_cleanup;
pub(crate) mod grpc_health;
mod http2;
mod leases;
mod mutations;
pub(crate) mod proxies;
mod sockets;
mod third_party_client;
#[cfg(feature = "timeline")]
#[path = "../../../extras/timeline/tests/server/mod.rs"]
mod timeline;
mod websocket;
