//! Which members should lead or vote: the estimate of a disk's speed, the rule by which a leader with a slow disk
//! hands over, and the learners that are meant to stay learners. It does no I/O and reads no clock.

mod disk;
mod slow_leader;
mod standby;

pub use disk::DiskMonitor;
pub use slow_leader::{Handover, SlowLeader, Successor, is_clearly_faster};
pub use standby::is_standby;
