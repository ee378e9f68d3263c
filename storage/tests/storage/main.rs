//! The crate through its public interface.

mod buffer;
mod contract;
mod defrag_backlog;
mod isolation;
mod memory;
