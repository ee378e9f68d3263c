#![doc = include_str!("../README.md")]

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
pub use connect::{Connect, PlainConnector, Socket, open, open_from, open_through};
pub use handler::PeerBody;
pub use host::{OutgoingSnapshot, PeerHost, PeerObserver};
pub use oxetcd_dns::Proxies;
pub use peers::Peers;
pub use url::{PeerUrl, UrlError};
