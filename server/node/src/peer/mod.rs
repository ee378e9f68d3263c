//! HTTP requests to other members, other than raft's messages.

mod client;
mod dial;
mod link;
pub mod routes;

pub(crate) use client::mention_proxy;
pub use client::{PeerClient, PeerRequest, PeerRequestError, PeerResponse};
pub(crate) use dial::Dialer;
pub use link::PeerLink;
