//! etcd as a library: revisions, transactions, watches, leases and locks over any engine, with no socket and no raft.
//!
//! ```
//! let db = oxetcd_db::Db::open(oxetcd_db::Memory::new())?;
//! let first = db.put("greeting", "hello")?;
//! db.put("greeting", "goodbye")?;
//! assert_eq!(db.value("greeting")?, Some("goodbye".into()));
//! assert_eq!(db.get_at("greeting", first)?.map(|old| old.value), Some("hello".into()));
//! # Ok::<(), oxetcd_db::Error>(())
//! ```
//!
//! For a file, open an engine such as `oxetcd_db::Bolt::open("data.db")?` instead of [`Memory`].
//!
//! # Transactions, watches and leases
//! ```
//! use oxetcd_db::{Compare, Db, Memory, PutRequest, TxnRequest, WatchCreateRequest};
//!
//! let db = Db::open(Memory::new())?;
//! let mut changes = db.watch(WatchCreateRequest::prefix("workers/"))?;
//! let lease = db.grant(60)?;
//! let register = PutRequest::new("workers/1", "idle").with_lease(lease);
//! assert!(db.txn(&TxnRequest::when([Compare::absent("workers/1")]).and_then(register))?.succeeded);
//!
//! assert_eq!(changes.recv()?.value(), b"idle");
//! db.revoke(lease)?; // As happens by itself after a minute without `db.renew(lease)`.
//! assert!(changes.recv()?.is_delete());
//! # Ok::<(), oxetcd_db::Error>(())
//! ```
//!
//! # Locks and async
//! [`Db::kv`] gives async writes, and the sessions, locks, elections and STM of [`concurrency`]. They work on any runtime,
//! or with [`block_on`].
//! ```
//! use oxetcd_db::{Db, Memory, block_on, concurrency::{Mutex, Session}};
//!
//! let db = Db::open(Memory::new())?;
//! let session = block_on(Session::new(db.kv(), 60))?;
//! let mut mutex = Mutex::new(&session, "jobs");
//! block_on(mutex.lock())?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Retention and snapshots
//! A snapshot moves the data to another engine, or with `etcdutl snapshot restore` to a cluster.
//! ```no_run
//! use oxetcd_db::{Bolt, Db, Memory, Retention};
//!
//! let db = Db::builder().retention(Retention::Revisions(10_000)).open(Bolt::open("data.db")?)?;
//! let revision = db.save_snapshot("backup.db")?;
//! assert_eq!(Db::restore("backup.db", Memory::new())?.revision(), revision);
//! assert_eq!(Db::open(Bolt::open_read_only("backup.db")?)?.revision(), revision);
//! db.close()?;
//! # Ok::<(), oxetcd_db::Error>(())
//! ```
//!
//! # Guarantees
//! * A write is synced to the engine when its call returns. No read or watcher sees it earlier.
//! * Writes apply one at a time, and those that wait together share one sync. Reads and renewals do not wait for them.
//! * Every revision is kept until [`Db::compact`] or the [`Retention`] removes it. The index of all keys is in memory.
//! * A lease ages only while the database is open. A crash, or closing a full engine, gives it its full TTL again.
//! * After the engine has failed, every call returns [`Error::Storage`]. [Close](Db::close) the database, and open it
//!   again. If the engine was full, compact before you write.
//!
//! The calls of [`Db`] block. Three background threads commit, keep the leases, and serve watchers that are behind; with a
//! retention, a fourth compacts.

mod access;
mod committed;
mod compactor;
mod db;
mod deadlines;
mod error;
mod iter;
mod kv;
mod meta;
mod queue;
mod reserve;
mod retention;
mod retention_thread;
mod running;
mod shared;
mod snapshot;
mod wait;
mod watch;
mod writer;

#[doc(no_inline)]
pub use bytes::Bytes;
pub use db::{Db, DbBuilder};
pub use error::{Error, Result};
pub use futures;
pub use iter::Iter;
pub use kv::DbKv;
#[doc(no_inline)]
pub use oxetcd_api::{
    LeaseId,
    etcdserverpb::{
        self, Compare, DeleteRangeRequest, DeleteRangeResponse, PutRequest, PutResponse, RangeRequest,
        RangeResponse, RequestOp, ResponseHeader, ResponseOp, TxnRequest, TxnResponse, WatchCreateRequest,
        WatchResponse,
        range_request::{SortOrder, SortTarget},
        response_op::Response,
        watch_create_request::FilterType,
    },
    mvccpb::{Event, KeyValue, event::EventType},
};
pub use oxetcd_concurrency as concurrency;
#[doc(no_inline)]
pub use oxetcd_mvcc::{Error as StoreError, check::Invalid};
pub use oxetcd_storage as storage;
#[doc(no_inline)]
pub use oxetcd_storage::{Engine, Memory};
#[doc(no_inline)]
pub use oxetcd_storage_bolt::{Bolt, ReadOnlyBolt};
pub use retention::Retention;
pub use wait::block_on;
pub use watch::Watch;
