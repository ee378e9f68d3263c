//! The crate through its public interface.

mod node;
mod snap;
mod wal;
