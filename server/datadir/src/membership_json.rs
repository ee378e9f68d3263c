//! The membership as a v2 store, in JSON: what a `.snap` file holds.
//!
//! etcd 3.6 and older read it at start-up; 3.7 only writes it. oxetcd reads it when it takes a database
//! over. It also holds the v2 keys of clients, if any: see [`oxetcd_v2::Tree`].

pub use crate::v2_membership::{attributes, encode_store, member_set};
