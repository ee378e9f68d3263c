//! The database through its public interface.

mod durability;
mod leases;
mod model;
mod watches;
