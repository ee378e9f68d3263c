#![doc = include_str!("../README.md")]

mod entry;
mod message;
mod replica;
mod session;
mod store;

pub use entry::{Entry, Malformed};
pub use message::{Commit, Message};
pub use replica::{Call, Config, FollowerStatus, Lane, Output, Recovery, Replica, Response, Stop};
pub use session::{Registration, Seal};
pub use store::{
    Batch, Claim, Evidence, Head, Leader, LogStore, Position, Severity, StoreError, StoreFuture,
};
