//! The files of `etcdctl import`, in all their formats and encodings.

use crate::MemoryBound;
use oxetcd_cli::is_importable;

/// The heap limit. Fields other than keys and values are parsed into trees.
pub const MEMORY: MemoryBound = MemoryBound { factor: 160, constant_kib: 512 };

/// Small, so that mutations exceed it.
const MAX_VALUE_BYTES: usize = 1000;

/// Runs the target; true if the input was accepted.
pub fn run(input: &[u8]) -> bool {
    MEMORY.check(input, parse)
}

fn parse(input: &[u8]) -> bool {
    [None, Some("none"), Some("both")]
        .map(|base64| is_importable(input, base64, MAX_VALUE_BYTES))
        .contains(&true)
}
