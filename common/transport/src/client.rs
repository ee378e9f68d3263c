//! The HTTP/2 settings of outgoing connections.

pub use crate::cork::Corked;
pub use crate::keepalive::keep_alive;

use crate::limits::{self, client::*};
use hyper::client::conn::http2::Builder;
use std::time::Duration;
use tonic::transport::Endpoint;

/// A gRPC endpoint with all limits set.
///
/// A connection with open calls is pinged after `ping_interval` without traffic, but at most every 10 s; zero
/// is never. A `ping_timeout` of zero means 20 s.
pub fn grpc_endpoint(uri: hyper::Uri, ping_interval: Duration, ping_timeout: Duration) -> Endpoint {
    let endpoint = Endpoint::from(uri)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .http2_max_header_list_size(HEADER_LIST_BYTES)
        // h2 counts each late response to a cancelled call as an error, and closes the connection after 1,024
        // of them.
        .http2_max_local_error_reset_streams(None)
        .keep_alive_timeout(limits::ping_timeout(ping_timeout));
    match limits::ping_interval(ping_interval, MIN_PING_INTERVAL) {
        Some(interval) => endpoint.http2_keep_alive_interval(interval),
        None => endpoint,
    }
}

/// The same limits for a connection that carries plain requests.
pub fn http2_builder<E: Clone>(executor: E) -> Builder<E> {
    let mut builder = Builder::new(executor);
    builder
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_header_list_size(HEADER_LIST_BYTES);
    builder
}
