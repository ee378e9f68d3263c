//! Small programs on single crates, written from their rustdoc alone.

mod client;
mod engine;
mod member;
mod mutex;
mod mvcc;
mod raft;
