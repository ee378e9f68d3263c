//! Puts the integrity gate ([`Gate`]) between the transport and the raft loop.
//!
//! It runs on the transport's tasks, so a stall of the raft loop is not mistaken for a silence of the peers.

use super::inbox::{Inbox, Input};
use oxetcd_config::Config;
use oxetcd_consensus::raftpb::Message;
use oxetcd_gate::{Gate, Refusal, Sender, Settings};
use std::{
    sync::{Arc, LazyLock},
    time::{Duration, Instant},
};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

/// Holds back a peer's raft messages until the integrity gate has checked that peer's data.
pub(crate) struct PeerGate {
    pub(crate) core: Gate,
    /// See [`Booted::is_restored`](crate::bootstrap::Booted::is_restored).
    pub(crate) is_restored: bool,
    senders: UnboundedSender<Sender>,
}

impl PeerGate {
    /// Returns the integrity gate, and the peers that wait for [`Gate::admit`].
    pub(crate) fn new(
        config: &Config,
        inbox: Inbox,
        refusal: Option<Refusal>,
        is_restored: bool,
    ) -> (Arc<Self>, UnboundedReceiver<Sender>) {
        let settings = Settings {
            is_enabled: config.features.enabled("InitialCorruptCheck"),
            is_requested: config.features.is_requested("InitialCorruptCheck"),
            election_timeout: config.raft.election_timeout(),
            request_timeout: config.raft.request_timeout(),
        };
        let deliver = move |message| {
            inbox.send(Input::Step(Box::new(message)));
        };
        let (senders, waiting) = unbounded_channel();
        (
            Arc::new(PeerGate {
                core: Gate::new(settings, refusal, Box::new(deliver)),
                is_restored,
                senders,
            }),
            waiting,
        )
    }

    /// The gate's clock.
    pub(crate) fn now() -> Duration {
        static ORIGIN: LazyLock<Instant> = LazyLock::new(Instant::now);
        ORIGIN.elapsed()
    }

    pub(super) fn receive(&self, message: Message, is_listed: &dyn Fn(u64) -> bool) {
        if let Some(sender) = self.core.receive(message, Self::now(), is_listed) {
            // The receiver is gone only during shutdown, when the messages may as well stay held back.
            let _ = self.senders.send(sender);
        }
    }
}
