//! etcd's replicated state: applies log entries to keys, leases, users, members and alarms.
//!
//! ```
//! use oxetcd_storage::{Buffer, Memory};
//! use std::sync::Arc;
//!
//! let buffer = Arc::new(Buffer::new(Arc::new(Memory::new())));
//! let (machine, _) = oxetcd_machine::Machine::open(buffer, Default::default(), oxetcd_mvcc::Store::open).unwrap();
//! assert_eq!(machine.store().revision(), 1);
//! ```
//!
//! Every member feeds the same log entries, in the same order, to `ApplyBatch::apply` and reaches the same state:
//! keys, leases, users, membership and alarms. It is synchronous, and uses neither a clock (`now` is an
//! argument) nor the network. An entry's side effects, such as events for watchers or a background
//! compaction, are returned as data in `Effects`.

mod alarms;
mod auth;
mod batch;
pub mod bump;
mod checkpoint_term;
mod downgrade;
mod error;
mod go_strings;
mod id;
mod kind;
mod machine;
mod member;
mod member_set;
mod members;
pub mod meta;
mod outcome;
mod permissions;
mod v2_apply;
mod v2_records;
mod v2_request;
mod v2_samples;

pub use alarms::Alarms;
pub use batch::ApplyBatch;
pub use downgrade::Downgrade;
pub use error::{ApplyError, Failure};
pub use id::{ClusterId, MemberId};
pub use kind::Kind;
pub use machine::Machine;
pub use member::{Member, MemberChange, MemberRefusal};
pub use member_set::MemberSet;
pub use members::Members;
pub use outcome::{AuthChange, Effects, Outcome, Response};
pub use permissions::Permissions;
pub use v2_apply::{of_change as v2_counts, replay as v2_replay};
pub use v2_records::V2Records;
pub use v2_request::cluster_change;
pub use v2_request::{V2Change, v2_change, v2_is_for_tree, v2_request};
pub use v2_samples::{V2Sample, V2Samples};
