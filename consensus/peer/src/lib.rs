//! etcd's peer protocol: the transport of raft messages and snapshots over HTTP/1.1.
//!
//! ```
//! let mut wire = bytes::BytesMut::new();
//! let message = oxetcd_consensus::raftpb::Message { to: Some(2), ..Default::default() };
//! oxetcd_peer::encode_message(&message, &mut wire);
//! let mut decoder = oxetcd_peer::MessageDecoder::default();
//! decoder.extend(&wire);
//! assert_eq!(decoder.next_message().unwrap(), Some(message));
//! ```
//!
//! Raft tolerates lost, duplicated and reordered messages, so there is no persistent queue and no
//! acknowledgement. A message uses the best channel that is open. If there is none, it is dropped and the
//! peer is reported as unreachable.
//!
//! There are three channels to a peer:
//! * **Streams**, for almost everything. The *receiver* dials: it sends `GET /raft/stream/<kind>/<its id>`
//!   and reads the endless response. So each member chooses whom it listens to, and a removed member learns
//!   of its removal (410) on its first request. There are two kinds, so that a large append does not delay a
//!   heartbeat: `msgapp` with a compact format for appends, `message` for the rest.
//! * **Posts** (`POST /raft`), while no stream is open yet. Each request carries one message.
//! * **Snapshot posts** (`POST /raft/snapshot`): a raft message followed by a whole database.
//!
//! `Peers` is the entry point: a `Transport` for raft, and an HTTP handler for the peer listener. The member
//! implements `PeerHost` for it.

mod ability;
mod client;
mod codec;
mod common;
mod connect;
mod error;
mod handler;
mod headers;
mod host;
mod outbox;
mod panics;
mod peer;
mod peers;
mod pipeline;
mod probe;
mod redial;
mod route;
mod snapshot;
mod status;
mod stream;
mod stream_kind;
mod table;
mod tasks;
mod url;

pub use codec::{CodecError, MessageDecoder, MsgAppDecoder, MsgAppEncoder, encode_message};
pub use common::PeerConfig;
pub use connect::{Connect, PlainConnector, Socket, open_through};
pub use handler::PeerBody;
pub use host::{OutgoingSnapshot, PeerHost, PeerObserver};
pub use oxetcd_dns::Proxies;
pub use peers::Peers;
pub use url::{PeerUrl, UrlError};
