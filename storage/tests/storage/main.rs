//! The crate through its public interface.

mod buffer;
mod contract;
mod contract_reports;
mod defrag_backlog;
mod isolation;
mod memory;
