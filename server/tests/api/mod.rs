//! What clients call: gRPC, the JSON gateway, WebSockets, leases, locks and the proxies, also with bad input.

mod bad_input;
mod coordination;
mod decode;
mod gateway;
mod gateway_cleanup;
mod grpc_health;
mod http2;
mod leases;
mod mutations;
pub(crate) mod proxies;
mod sockets;
mod third_party_client;
mod timeline;
mod websocket;
