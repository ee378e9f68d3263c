//! The crate through its public interface.

mod contract;
mod member;
mod node;
mod snap;
mod wal;
