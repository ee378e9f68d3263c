//! An async etcd client.
//!
//! A [`Client`] stands for a cluster: it is given the addresses of some of its members, keeps one HTTP/2 connection
//! to each of those that answer, and spreads calls over them in turn. It is cheap to clone; clones share the
//! connections. Requests and answers are the protobuf messages of [`oxetcd_api`], so nothing of the API is hidden.
//!
//! | To ... | see |
//! |---|---|
//! | read, write, compare | [`Client::range`], [`put`](Client::put), [`delete_range`](Client::delete_range), [`txn`](Client::txn) |
//! | read a lot, a piece at a time | [`Client::range_stream`] |
//! | see changes as they happen | [`Client::watch`]; many on one stream: [`Watcher`] |
//! | tie keys to a lifetime | [`Client::lease_grant`], [`Client::keep_alive`] |
//! | limit the time of calls | [`Client::with_timeout`], [`with_deadline`](Client::with_deadline), [`with_connect_timeout`](Client::with_connect_timeout) |
//! | notice a member without a leader | [`Client::require_leader`] |
//! | read cheaply, and never go back in time | [`Client::ordered`] |
//! | work below a prefix | [`Client::namespace`] |
//! | follow members that come and go | [`Client::sync`], [`Config::auto_sync_interval`] |
//! | find members by DNS | [`dns::clients`] |
//! | log in, encrypt | [`Credentials`], [`FileTls`] |
//! | lock, elect, transact | [`concurrency`] |
//! | copy a prefix and follow it | [`mirror`] |
//! | read from memory, and never stale | [`leasing`] |
//! | register and find instances of a service | [`naming`] |
//! | tell errors apart | [`Error::kind`] |
//! | learn at once that no member is there | [`Client::ready`], [`Config::first_connection_timeout`] |
//!
//! The features `tls` ([`FileTls`]), `dns` (SRV records) and `naming` are on by default.
//!
//! # What it promises
//! * **A member that is down costs nothing**: calls wait for any member that is up, until their deadline.
//! * **A write is never sent twice**: a call is repeated only when it changes nothing, or when it is certain that it
//!   never left this process.
//! * **Watches survive a broken connection**: each event comes once and in order, or the watch ends with the error that the
//!   history was compacted. See [`Watcher`].
//! * **One stuck thing holds up nothing else**: a watch, a range or a snapshot that is not read costs a few megabytes, and waits.
//! * **Leases are kept alive** in the background, over whichever member is up: see [`Client::keep_alive`].
//! * **A token that has run out is renewed**, and the call that met it is made again.
//!
//! # How it begins
//! ```no_run
//! # async fn example() -> Result<(), oxetcd_client::Error> {
//! use oxetcd_client::{Client, Config, api::etcdserverpb::{PutRequest, RangeRequest}};
//!
//! let client = Client::connect(Config::new(["127.0.0.1:2379"])).await?;
//! client.put(PutRequest::new("greeting", "hello")).await?;
//! let found = client.range(RangeRequest::key("greeting")).await?;
//! assert_eq!(found.kvs[0].value, "hello");
//! # Ok(())
//! # }
//! ```
//!
//! A domain's SRV records instead of addresses:
//!
//! ```no_run
//! # #[cfg(feature = "dns")]
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! use oxetcd_client::{Client, Config, dns};
//!
//! let endpoints = dns::clients(&dns::Resolver::of_system()?, "example.org", "").await?;
//! let client = Client::connect(Config::new(endpoints)).await?;
//! # Ok(())
//! # }
//! ```
//!
//! [`concurrency`] has locks, elections and transactional memory on top; `client/examples/fencing.rs` shows a lock, and
//! why it needs a fence.
//!
//! # Dropping a future
//! A call that is dropped before it has an answer may have been made or not, like one whose time has run out; nothing else
//! suffers. Waiting for the next piece of something ([`Watch::next`], [`KeepAlive::next`], [`RangeStream::next`],
//! [`SnapshotStream::next`], [`Watch::created`]) can be given up and taken up again: nothing gets lost, in `select!` for example.
//!
//! # For those who come from `etcd-client`
//! | There | Here |
//! |---|---|
//! | `Client::connect(endpoints, options)` | [`Client::connect`] with a [`Config`] |
//! | `put(key, value, options)`, `get(key, options)` | [`Client::put`], [`Client::range`] with the messages of [`api`] |
//! | `watch(key, options).await`, `stream.message()` | [`Client::watch`], and [`Watch::created`] to wait for the confirmation; [`Watch::next`] |
//! | resuming a watch by hand | nothing to do |
//! | `lease_keep_alive(id)`, `keeper.keep_alive()` in a loop | [`Client::keep_alive`], once |
//! | `lock(name, options)`, `campaign(name, value, lease)` | [`concurrency::Mutex`], [`concurrency::Election`], which end with their session |
//!
//! Everything runs on the tokio runtime that is current when the client is made.

mod answers;
mod auth;
mod call;
mod client;
mod cluster;
mod config;
mod connect;
mod coordination;
mod error;
mod forward;
mod http;
mod keep_alive;
mod kv;
mod lease;
pub mod leasing;
mod maintenance;
pub mod mirror;
mod namespace;
#[cfg(feature = "naming")]
pub mod naming;
mod options;
mod order;
mod ordering;
mod prefix;
mod shared;
mod sync;
mod tls_connector;
mod token;
mod token_store;
mod transport;
mod watch;

pub use self::http::http_exchange;
pub use client::Client;
pub use config::{Config, Credentials};
pub use error::{Code, Error, ErrorKind};
pub use keep_alive::KeepAlive;
pub use kv::RangeStream;
pub use maintenance::SnapshotStream;
pub use namespace::Namespace;
/// The messages of requests and answers, and what they are made of.
pub use oxetcd_api as api;
/// Sessions, locks, elections and transactions, over a [`Client`].
pub use oxetcd_concurrency as concurrency;
/// Endpoints by DNS, for [`Config::new`]: see [`dns::clients`].
#[cfg(feature = "dns")]
pub use oxetcd_dns as dns;
pub use shared::WatchUpdate;
pub use tls_connector::{Connecting, Stream, TlsConnector};
pub use transport::Endpoint;
#[cfg(feature = "tls")]
pub use transport::{FileTls, TlsError, TlsOptions};
pub use watch::{Watch, Watcher};
