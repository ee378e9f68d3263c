//! The crate through its public interface.

mod catch_up;
mod contract;
mod member;
mod node;
mod snap;
mod wal;
