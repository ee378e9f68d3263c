//! The crate through its public interface.

mod catch_up;
mod contract;
mod failing_reads;
mod member;
mod node;
mod replica;
mod snap;
mod traces;
mod wal;
