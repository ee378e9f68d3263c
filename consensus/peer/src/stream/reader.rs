//! The reading end of a stream: it dials the peer, reads the stream to its end, and dials again. It tells the
//! host when the peer's process seems to have died.

use super::unread;
use crate::{
    client::{self, Connection},
    codec::{CodecError, FrameDecoder, MessageDecoder, MsgAppDecoder, is_link_heartbeat},
    error::PeerError,
    headers,
    peer::Peer,
    redial,
    status::Id,
    stream_kind::Kind,
};
use http::{Method, StatusCode};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use std::{io, time::Duration};
use tokio::time::{Instant, sleep, sleep_until, timeout};

/// Retry delay after an error that an operator must fix.
const REFUSED_PAUSE: Duration = Duration::from_secs(1);

/// Reads a peer's streams of one kind, one after the other, until cancelled.
pub(crate) async fn read(peer: &Peer, kind: Kind) {
    let mut mismatch_logged = false;
    let mut has_lost_stream = false;
    // The first timeout since the last stream was opened.
    let mut timed_out_at: Option<Instant> = None;
    loop {
        let begun = Instant::now();
        let dialed = if has_lost_stream && peer.ability.declares_failover() {
            dial_after_loss(peer, kind).await
        } else {
            peer.redial.turn().await;
            dial(peer, kind).await
        };
        has_lost_stream = dialed.is_ok();
        let error = match dialed {
            Ok((_connection, body)) => {
                if let Some(timed_out_at) = timed_out_at.take() {
                    unread::close_after(peer, timed_out_at.elapsed());
                }
                let _reading = peer.status.reads();
                // Keep this log text: Bitnami's entrypoint treats it as proof that the member still belongs
                // to the cluster.
                tracing::info!(
                    "stream-reader-type" = kind.etcd_name(),
                    "local-member-id" = %Id(peer.common.id),
                    "remote-peer-id" = %Id(peer.id),
                    "established TCP streaming connection with remote peer"
                );
                read_to_end(peer, kind, body).await
            }
            Err(error) => Some(error),
        };
        if let Some(error) = &error {
            peer.failed(kind.name(), error);
            unread::report(peer, kind);
        }
        match &error {
            Some(PeerError::Timeout) => timed_out_at = timed_out_at.or(Some(Instant::now())),
            Some(PeerError::Removed) => peer.common.host.this_member_was_removed(),
            Some(PeerError::OtherCluster(cluster)) if !mismatch_logged => log_cluster_mismatch(peer, cluster),
            Some(error) if error.is_port_closed() && peer.status.take_loss() => {
                peer.common.host.refused(peer.id)
            }
            _ => {}
        }
        mismatch_logged = matches!(error, Some(PeerError::OtherCluster(_)));
        // A long-lived stream is replaced at once; failed attempts are spaced out.
        sleep_until(begun + redial::PAUSE).await;
        if error.is_some_and(|error| error.is_refusal()) {
            tokio::select! {
                () = sleep(REFUSED_PAUSE) => {}
                // A peer that dials this member is listening too.
                () = peer.showed_up.notified() => {}
            }
        }
    }
}

/// Logs a cluster id mismatch with etcd's exact message, which scripts search for.
fn log_cluster_mismatch(peer: &Peer, cluster: &str) {
    tracing::warn!(
        "remote-peer-id" = %Id(peer.id),
        "remote-peer-cluster-id" = cluster,
        "local-member-id" = %Id(peer.common.id),
        "local-member-cluster-id" = %Id(peer.common.cluster_id),
        urls = peer.describe_urls(),
        error = headers::OTHER_CLUSTER,
        "request sent was ignored by remote peer due to cluster ID mismatch"
    );
}

/// Dials without the backoff, because an election may wait for the result.
///
/// A dying process closes its sockets one by one, so its port may still accept a connection, and reset it a
/// moment later. A second dial is then refused.
async fn dial_after_loss(peer: &Peer, kind: Kind) -> Result<(Connection, Incoming), PeerError> {
    match dial(peer, kind).await {
        Err(error @ (PeerError::Io(_) | PeerError::Http(_))) if !error.is_port_closed() => {
            dial(peer, kind).await
        }
        dialed => dialed,
    }
}

/// Requests a stream. The caller must keep the connection for as long as it reads the body.
async fn dial(peer: &Peer, kind: Kind) -> Result<(Connection, Incoming), PeerError> {
    let mut connection = Connection::dial(peer).await?;
    let path = format!("{}{:x}", kind.prefix(), peer.common.id);
    let mut request = client::request(&peer.common, Method::GET, &path, None, client::empty());
    request.headers_mut().insert(headers::RAFT_TO, headers::id_value(peer.id));
    if let Some(session) = peer.common.host.session() {
        request.headers_mut().insert(headers::SESSION, headers::id_value(session));
    }
    let answer = timeout(peer.common.read_timeout, connection.send(request)).await;
    let response = match answer.map_or(Err(PeerError::Timeout), |answer| Ok(answer?)) {
        Ok(response) => response,
        Err(error) => {
            peer.urls.failed(&connection.url);
            return Err(error);
        }
    };
    peer.ability.learn(response.headers());
    if peer.is_excluded() {
        return Err(PeerError::CannotReadV2);
    }
    if response.status() == StatusCode::OK {
        return Ok((connection, response.into_body()));
    }
    peer.urls.failed(&connection.url);
    Err(client::refusal(response).await)
}

/// Reads one stream. `None` if the peer closed it cleanly.
async fn read_to_end(peer: &Peer, kind: Kind, mut body: Incoming) -> Option<PeerError> {
    let mut decoder: Box<dyn FrameDecoder> = match kind {
        Kind::MsgApp => Box::new(MsgAppDecoder::new(peer.common.id, peer.id)),
        Kind::Message => Box::new(MessageDecoder::default()),
    };
    loop {
        let frame = match timeout(peer.common.read_timeout, body.frame()).await {
            Err(_) => return Some(PeerError::Timeout),
            Ok(None) => return None,
            Ok(Some(Err(error))) => return Some(error.into()),
            Ok(Some(Ok(frame))) => frame,
        };
        let Ok(data) = frame.into_data() else { continue };
        peer.observer.received(data.len() as u64);
        decoder.extend(&data);
        if let Err(error) = deliver(peer, &mut *decoder) {
            peer.observer.receive_failed();
            return Some(PeerError::Io(io::Error::new(io::ErrorKind::InvalidData, error)));
        }
    }
}

fn deliver(peer: &Peer, decoder: &mut dyn FrameDecoder) -> Result<(), CodecError> {
    while let Some(message) = decoder.next()? {
        if is_link_heartbeat(&message) {
            unread::receive(peer, &message);
        } else {
            peer.deliver(message);
        }
    }
    Ok(())
}
