//! etcd's v2 key tree as a state machine: files, directories, TTLs and watchers.
//!
//! ```
//! let (mut tree, now) = (oxetcd_v2::Tree::default(), 0);
//! tree.set("/jobs/1", Some("queued"), Default::default(), now).unwrap();
//! println!("{}", tree.get("/jobs", true, now).unwrap().to_json());
//! ```
//!
//! etcd's v2 API stores a tree of files and directories. Every change has an index, and a watcher gets the
//! first change at or after a given index. `Tree` applies the requests of the Raft log, serves reads, and
//! keeps an event history for watchers.
//!
//! It reads no clock and does no I/O: requests carry their timestamps, expiry is triggered by a request, and
//! writes to storage are returned as `Change`s. All members that apply the same log therefore hold the same
//! tree. Names, codes and JSON match etcd 3.5 exactly, including its quirks, because clients depend on them.

mod alignment;
mod change;
mod edit;
mod error;
mod event;
mod files;
mod history;
mod hub;
mod json;
mod membership;
mod node;
mod path;
mod saved;
mod saved_nodes;
mod stats;
mod time;
mod tree;
mod view;

pub use alignment::carry_index;
pub use change::Change;
pub use error::{Code, DecodeError, V2Error};
pub use event::{Action, Event};
pub use files::File;
pub use history::CAPACITY as HISTORY_CAPACITY;
pub use hub::{Sink, Watch, WatchId};
pub use json::to_json;
pub use membership::Elsewhere;
pub use path::clean;
pub use saved_nodes::membership_files;
pub use stats::Stats;
pub use time::format as to_rfc3339;
pub use tree::Subtree;
pub use tree::{Condition, Expiry, Tree};
pub use view::NodeView;
