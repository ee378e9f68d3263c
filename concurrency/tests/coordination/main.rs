//! Tests of locks, elections and transactions in the simulation, and of the simulation itself.

mod cancellation;
mod deleted_keys;
mod first_test;
mod locks;
mod one_api;
mod outages;
mod partitions;
mod planted_bugs;
mod shared_lease;
mod simulation;
mod support;
mod timers;
mod tokio_code;
mod transactions;
