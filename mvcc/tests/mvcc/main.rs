//! The crate through its public interface.

mod common;
mod concurrent;
mod counts;
mod damage;
mod golden;
mod hash;
mod large;
mod large_sorts;
mod large_writes;
mod long_history;
mod lookups;
mod model;
mod races;
mod sizes;
mod unhashed_compaction;
mod work;
