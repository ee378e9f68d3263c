//! Locks, elections and transactions over a store in memory, under interleavings drawn at random.

mod deleted;
mod dropped;
mod lines;
mod memory;
mod scheduler;
mod shared_lease;
mod transactions;
