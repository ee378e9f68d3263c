//! etcd as a library: revisions, transactions, watches, leases and locks over any engine, with no socket and no raft.
//!
//! ```
//! let db = oxetcd_db::Db::open(oxetcd_db::Memory::new())?;
//! let first = db.put("greeting", "hello")?;
//! db.put("greeting", "goodbye")?;
//! assert_eq!(db.get("greeting")?.unwrap().value, "goodbye");
//! assert_eq!(db.get_at("greeting", first)?.unwrap().value, "hello");
//! # Ok::<(), oxetcd_db::Error>(())
//! ```
//!
//! For a file, open an engine such as `oxetcd_storage_bolt::Bolt::open("data.db")?` instead of [`Memory`].
//!
//! # Transactions, watches and leases
//! ```
//! use oxetcd_db::{Compare, Db, EventType, Memory, PutRequest, TxnRequest, WatchCreateRequest};
//!
//! let db = Db::open(Memory::new())?;
//! let mut changes = db.watch(WatchCreateRequest::prefix("workers/"))?;
//! let lease = db.grant(60)?;
//! let register = PutRequest::new("workers/1", "idle").with_lease(lease);
//! assert!(db.txn(&TxnRequest::when([Compare::absent("workers/1")]).and_then(register))?.succeeded);
//!
//! assert_eq!(changes.next().unwrap()?.kv.unwrap().value, "idle");
//! db.revoke(lease)?; // As happens by itself after a minute without `db.renew(lease)`.
//! assert_eq!(changes.next().unwrap()?.r#type(), EventType::Delete);
//! # Ok::<(), oxetcd_db::Error>(())
//! ```
//!
//! [`Db::kv`] gives the sessions, locks, elections and STM of [`concurrency`]. They are async: without a runtime, use `block_on` of the
//! crate `futures`.
//!
//! # Guarantees
//! * A write is synced to the engine when its call returns. No read or watcher sees it earlier.
//! * Writes run one at a time, each with its own sync; a transaction writes many keys with one. Reads do not wait for them.
//! * Every revision is kept until [`Db::compact`] removes it. The index of all keys is in memory.
//! * After the engine has failed, every call returns [`Error::Storage`]. Drop the database, and open it again.
//!   If its disk is full, free some space on it first: deletions need some too.
//!
//! Calls block. One background thread expires leases and serves watchers that are behind.

mod committed;
mod db;
mod error;
mod kv;
mod leases;
mod shared;
mod wait;
mod watch;
mod worker;

pub use db::Db;
pub use error::{Error, Result};
pub use kv::DbKv;
#[doc(no_inline)]
pub use oxetcd_api::{
    LeaseId,
    etcdserverpb::{
        Compare, DeleteRangeRequest, PutRequest, RangeRequest, RangeResponse, TxnRequest, TxnResponse,
        WatchCreateRequest, response_op::Response,
    },
    mvccpb::{Event, KeyValue, event::EventType},
};
pub use oxetcd_concurrency as concurrency;
#[doc(no_inline)]
pub use oxetcd_storage::{Engine, Memory};
pub use watch::Watch;
