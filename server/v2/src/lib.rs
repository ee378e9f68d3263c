#![doc = include_str!("../README.md")]

mod apply;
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
mod subtree;
mod time;
mod tree;
mod view;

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
pub use subtree::Subtree;
pub use time::format as to_rfc3339;
pub use tree::{Condition, Expiry, Tree};
pub use view::NodeView;
