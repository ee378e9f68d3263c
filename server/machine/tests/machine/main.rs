//! The crate through its public interface.

mod checkpoints;
mod cut_off;
mod members;
mod old_entries;
mod reload;
mod replay;
mod rights;
mod versions;
