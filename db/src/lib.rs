#![doc = include_str!("../README.md")]
#![warn(missing_debug_implementations)]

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
mod tasks;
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
