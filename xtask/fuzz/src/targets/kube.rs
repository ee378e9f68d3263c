//! The values that Kubernetes stores: protobuf, JSON and CBOR. What is decoded must be safe on a terminal.

use crate::MemoryBound;
use oxetcd_gotext::words::is_printable;
use oxetcd_kube::Decoded;

/// The heap limit. The constant covers the schemas.
pub const MEMORY: MemoryBound = MemoryBound { factor: 1024, constant_kib: 1024 };

/// Runs the target; true if the input was accepted.
pub fn run(input: &[u8]) -> bool {
    MEMORY.check(input, parse)
}

fn parse(input: &[u8]) -> bool {
    let text = match oxetcd_kube::decode(input) {
        Ok(Decoded::Object(object)) => {
            object.redacted().map(|copy| copy.to_yaml()).unwrap_or_default() + &object.to_yaml()
        }
        Ok(Decoded::Encrypted(how)) => how.to_string(),
        _ => return false,
    };
    assert!(is_printable(&text), "{text:?}");
    true
}
