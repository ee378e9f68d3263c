//! Size limits, the memory budget, and the cost of large requests.

mod admission;
mod client_guarantees;
mod cold_reads;
#[cfg(target_os = "linux")]
mod container;
mod costs;
mod large_deletions;
mod large_leases;
mod large_range;
mod large_sorts;
pub(crate) mod memory;
mod overload;
mod replicated_sizes;
mod sharing;
mod sizes;
pub(crate) mod small_reads;
