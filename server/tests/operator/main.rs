//! A single server process: its APIs, metrics, health, quota, maintenance, and its handling of bad input.

mod admission;
mod audit;
mod bad_input;
#[cfg(target_os = "linux")]
mod cold_reads;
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
mod large_deletions;
mod large_leases;
mod large_range;
mod limits;
mod log;
mod members;
mod memory;
mod metrics;
mod mistakes;
mod mutations;
mod overload;
mod peers;
mod probes;
mod proxies;
mod quota;
mod readiness;
mod rightful_clients;
mod slow;
mod slow_dns;
mod sockets;
mod stopping;
#[path = "../support/mod.rs"]
mod support;
mod third_party_client;
mod traces;
mod upkeep;
mod v2;
mod watch_memory;
mod watch_reasons;
mod websocket;
