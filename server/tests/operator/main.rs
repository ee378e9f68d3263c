//! A single server process: its APIs, metrics, health, quota, maintenance, and its handling of bad input.

mod admission;
mod audit;
mod bad_input;
mod compaction;
mod coordination;
mod dashboards;
mod decode;
mod discovery;
mod downgrade;
mod failpoints;
mod gateway;
mod grpc_health;
mod health;
mod http2;
mod large_range;
mod limits;
mod log;
mod members;
mod metrics;
mod mistakes;
mod mutations;
mod peers;
mod probes;
mod proxies;
mod quota;
mod readiness;
mod slow;
mod sockets;
mod stopping;
#[path = "../support/mod.rs"]
mod support;
mod third_party_client;
mod traces;
mod upkeep;
mod v2;
mod websocket;
