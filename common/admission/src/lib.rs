#![doc = include_str!("../README.md")]

mod memory;
mod pool;
mod queue;
mod threads;

#[doc(hidden)]
pub use memory::{Account, Exhausted, Memory, Reservation, Shortage};
#[doc(hidden)]
pub use pool::{Permit, Pool};
#[doc(hidden)]
pub use queue::{ClientId, FairQueue, Ticket};
#[doc(hidden)]
pub use threads::{Threads, Turn};
