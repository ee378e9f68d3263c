//! The client protocols of one member: gRPC, HTTP/2, the JSON gateway, WebSockets, and malformed input.

mod bad_input;
mod coordination;
mod decode;
mod gateway;
mod gateway_cleanup;
mod grpc_health;
mod http2;
mod mutations;
mod sockets;
mod third_party_client;
mod websocket;
