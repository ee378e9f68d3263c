//! The crate through its public interface.

mod buffer;
mod defrag_backlog;
mod memory;
