//! Tests of locks, elections and transactions in the simulation, and of the simulation itself.

mod cancellation;
mod deleted_keys;
mod first_test;
mod locks;
mod planted_bugs;
mod shared_lease;
mod simulation;
mod support;
mod transactions;
