//! Probing: measures the round-trip time to a peer every few seconds, and logs peers that do not respond.

use crate::{
    client::{self, Connection},
    error::PeerError,
    peer::Peer,
    status::Id,
};
use http::{Method, StatusCode};
use http_body_util::{BodyExt, Limited};
use std::time::{Duration, Instant};

/// Shorter than the idle timeout of a connection.
const INTERVAL: Duration = Duration::from_secs(4);
const ANSWER_LIMIT_BYTES: usize = 4 << 10;
/// Logs the second consecutive failure and then every eighth, about twice a minute.
const FAILURES_PER_WARNING: u32 = 8;

/// Probes until cancelled.
pub(crate) async fn run(peer: &Peer) {
    let mut connection = None;
    let mut failures = 0_u32;
    loop {
        let probed = tokio::time::timeout(INTERVAL, probe(peer, &mut connection)).await;
        match probed.unwrap_or(Err(PeerError::Timeout)) {
            Ok(time) => {
                failures = 0;
                peer.observer.round_trip(time);
            }
            Err(error) => {
                connection = None;
                failures += 1;
                if failures % FAILURES_PER_WARNING == 2 {
                    let urls = peer.describe_urls();
                    tracing::warn!(peer = %Id(peer.id), urls, error = %error, "peer probe failed");
                }
            }
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

async fn probe(peer: &Peer, connection: &mut Option<Connection>) -> Result<Duration, PeerError> {
    let open = match connection.take().filter(Connection::is_open) {
        Some(open) => open,
        None => Connection::open(peer).await?,
    };
    let open = connection.insert(open);
    let request = client::request(&peer.common, Method::GET, "/raft/probing", None, client::empty());
    let asked = Instant::now();
    let response = open.send(request).await?;
    let time = asked.elapsed();
    if response.status() != StatusCode::OK {
        return Err(client::refusal(response).await);
    }
    // Read to its end, so that the connection can be used again.
    let _ = Limited::new(response.into_body(), ANSWER_LIMIT_BYTES).collect().await;
    Ok(time)
}
