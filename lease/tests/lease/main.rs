//! The crate through its public interface.

mod model;
mod rules;
mod snapshots;
mod successors;
