//! Starts the tasks of a peer: the POST workers, the stream readers and the prober.

use crate::{common::Common, peer::Peer, pipeline, probe, stream, stream_kind::Kind};
use std::sync::Arc;
use tokio::runtime::Handle;

/// Which of a peer's tasks run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Extent {
    /// All tasks run, because the peer is a member of the cluster.
    Full,
    /// Only the POST workers run, because the peer is a sender that is not yet a known member.
    PostsOnly,
}

impl Peer {
    /// Starts the tasks of a peer. They run until [`Peer::stop`].
    pub(crate) fn start(
        common: &Arc<Common>,
        runtime: &Handle,
        id: u64,
        urls: &[String],
        extent: Extent,
    ) -> Arc<Peer> {
        let (posts, waiting) = pipeline::queue();
        let peer = Arc::new(Peer::new(common, runtime, id, urls, posts));
        pipeline::start(&peer, waiting);
        if extent == Extent::Full {
            for kind in Kind::ALL {
                let reader = peer.clone();
                peer.spawn("peer-stream", move || {
                    let reader = reader.clone();
                    async move { stream::read(&reader, kind).await }
                });
            }
            let prober = peer.clone();
            peer.spawn("peer-probe", move || {
                let prober = prober.clone();
                async move { probe::run(&prober).await }
            });
        }
        peer
    }
}
