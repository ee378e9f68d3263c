//! The crate through its public interface.

mod catch_up;
mod node;
mod snap;
mod wal;
