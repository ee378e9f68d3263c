//! An async etcd client.
//!
//! ```no_run
//! # async fn example() -> Result<(), oxetcd_client::Error> {
//! let etcd = oxetcd_client::Etcd::connect(["127.0.0.1:2379"]).await?;
//! let first = etcd.put("greeting", "hello").await?;
//! etcd.put("greeting", "goodbye").await?;
//! assert_eq!(etcd.value("greeting").await?, Some("goodbye".into()));
//! assert_eq!(etcd.get_at("greeting", first).await?.map(|old| old.value), Some("hello".into()));
//! # Ok(())
//! # }
//! ```
//!
//! [`Etcd`] has the common calls for keys, leases and watches. It wraps a [`Client`], which has all the others.
//!
//! A [`Client`] is a handle to a cluster. Given the endpoints of some members, it keeps one HTTP/2 connection to each
//! reachable one, and balances calls round-robin. It is cheap to clone; clones share the connections. Requests and
//! responses are the protobuf messages of [`oxetcd_api`], so the whole API is available.
//!
//! | To ... | see |
//! |---|---|
//! | read, write, compare | [`Client::range`], [`put`](Client::put), [`delete_range`](Client::delete_range), [`txn`](Client::txn) |
//! | stream a large range | [`Client::range_stream`] |
//! | watch for changes | [`Client::watch`]; many on one stream: [`Watcher`] |
//! | attach keys to a lease | [`Client::lease_grant`], [`Client::keep_alive`] |
//! | limit the time of calls | [`Client::with_timeout`], [`with_deadline`](Client::with_deadline), [`with_connect_timeout`](Client::with_connect_timeout) |
//! | notice a member without a leader | [`Client::require_leader`] |
//! | make serializable reads monotonic | [`Client::ordered`] |
//! | confine keys to a prefix | [`Client::namespace`] |
//! | follow membership changes | [`Client::sync`], [`Config::auto_sync_interval`] |
//! | find members by DNS | [`dns::clients`] |
//! | authenticate, use TLS | [`Credentials`], [`FileTls`] |
//! | lock, elect, transact | [`concurrency`] |
//! | copy a prefix and watch it | [`mirror`] |
//! | cache linearizable reads | [`leasing`] |
//! | register and find instances of a service | [`naming`] |
//! | tell errors apart | [`Error::kind`] |
//! | fail fast if no member is reachable | [`Client::ready`], [`Config::first_connection_timeout`] |
//!
//! The features `tls` ([`FileTls`]), `dns` (SRV records) and `naming` are on by default.
//!
//! # Guarantees
//! * **Failover**: calls go to any reachable member, and wait for one until their deadline.
//! * **A sick member is left**: with several endpoints, calls, watches and renewals move on when an oxetcd member reports that it
//!   is isolated or stalled. If all do, they wait at one. A silent connection [is closed](Config::keep_alive_time) after 50 s.
//! * **A write is never applied twice**: a call is retried only if it is idempotent, or was certainly not processed.
//! * **Watches survive a broken connection**: each event comes once and in order, or the watch ends with the error that the
//!   history was compacted. See [`Watcher`].
//! * **A slow consumer blocks nothing else**: an unread watch, range or snapshot buffers a few megabytes, then pauses.
//! * **Leases are kept alive** in the background, over whichever member is up: see [`Client::keep_alive`].
//! * **An expired token is renewed**, and the rejected call is retried.
//!
//! # Using a `Client`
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
//! why it needs a fencing token.
//!
//! # Dropping a future
//! A call that is dropped before its response may still be applied, like one that timed out; other calls are
//! unaffected. [`Watch::next`], [`KeepAlive::next`], [`RangeStream::next`], [`SnapshotStream::next`] and
//! [`Watch::created`] are cancel-safe: they lose nothing in `select!`.
//!
//! # Coming from `etcd-client`
//! | `etcd-client` | This crate |
//! |---|---|
//! | `Client::connect(endpoints, options)` | [`Client::connect`] with a [`Config`] |
//! | `put(key, value, options)`, `get(key, options)` | [`Etcd::put`], [`Etcd::get`]; or [`Client::put`], [`Client::range`] with the messages of [`api`] |
//! | `watch(key, options).await`, `stream.message()` | [`Etcd::watch`], [`Events::recv`]; or [`Client::watch`] for whole responses |
//! | resuming a watch by hand | nothing to do |
//! | `lease_keep_alive(id)`, `keeper.keep_alive()` in a loop | [`Client::keep_alive`], once |
//! | `lock(name, options)`, `campaign(name, value, lease)` | [`concurrency::Mutex`], [`concurrency::Election`], which end with their session |
//!
//! Everything runs on the tokio runtime that is current when the client is made.

mod auth;
mod call;
mod client;
mod cluster;
mod config;
mod connect;
mod coordination;
mod encoded;
mod error;
mod etcd;
mod events;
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
mod refusals;
mod responses;
mod shared;
mod sync;
mod tls_connector;
mod token;
mod token_store;
mod transport;
mod watch;

#[doc(hidden)]
pub use self::http::HttpConnection;
pub use self::http::http_exchange;
pub use client::Client;
pub use config::{Config, Credentials};
pub use error::{Code, Error, ErrorKind};
pub use etcd::Etcd;
pub use events::Events;
pub use keep_alive::KeepAlive;
pub use kv::RangeStream;
pub use maintenance::SnapshotStream;
pub use namespace::Namespace;
/// The protobuf messages of the API, and their helper types.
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
