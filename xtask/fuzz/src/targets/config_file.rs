//! The YAML configuration file. Files and hosts that it names are not accessed.

use crate::MemoryBound;
use oxetcd_server::config::Config;

/// The heap limit.
pub const MEMORY: MemoryBound = MemoryBound { factor: 256, constant_kib: 1024 };

/// Runs the target; true if the input was accepted.
pub fn run(input: &[u8]) -> bool {
    MEMORY.check(input, |input| Config::validate_file(input).is_ok())
}
