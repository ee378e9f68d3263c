//! The lines of every start, which a person at a terminal does not need.

use std::net::SocketAddr;

/// The beginnings of their messages. Any line that is not listed is shown, so a slow or failing start explains itself.
const ROUTINE: [&str; 17] = [
    "Running:",
    "Running http and grpc server on single port",
    "it isn't recommended to use default name",
    "'data-dir' was empty",
    "switched to configuration",
    "starting a new election",
    "became follower",
    "became pre-candidate",
    "became candidate",
    "became leader",
    "members changed",
    "leader changed",
    "raft.node:",
    "serving peers",
    "published local member",
    "serving the console",
    "grpc service status changed",
];

/// Whether a line with this message and `address` field is routine. After the start, elections and changes of members are not.
pub(super) fn is_routine(message: &str, address: &str, has_started: bool) -> bool {
    if message.starts_with("serving client traffic ") {
        return address.parse::<SocketAddr>().is_ok_and(|address| address.ip().is_loopback());
    }
    // A new cluster sets its version just before or just after it begins to serve.
    message == "setting the cluster version"
        || !has_started && ROUTINE.iter().any(|start| message.starts_with(start))
}
