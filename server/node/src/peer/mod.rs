//! HTTP requests to other members, other than raft's messages.

mod client;
mod dial;
pub mod routes;

pub(crate) use client::mention_proxy;
pub(crate) use client::{PeerClient, PeerRequest, PeerRequestError, PeerResponse};
pub(crate) use dial::Dialer;
