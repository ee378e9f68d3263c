//! The server's flags and environment, one to a line. Files and hosts that they name are not accessed.

use crate::MemoryBound;
use oxetcd_config::shown_arguments;
use oxetcd_server::config::Config;

/// The heap limit.
pub const MEMORY: MemoryBound = MemoryBound { factor: 128, constant_kib: 1024 };

/// Runs the target; true if the input was accepted.
pub fn run(input: &[u8]) -> bool {
    MEMORY.check(input, parse)
}

fn parse(input: &[u8]) -> bool {
    let mut flags = Vec::new();
    let mut env = Vec::new();
    for line in String::from_utf8_lossy(input).lines() {
        match line.split_once('=').filter(|(name, _)| name.starts_with("ETCD_")) {
            Some((name, value)) => env.push((name.to_owned(), value.to_owned())),
            None => flags.push(line.to_owned()),
        }
    }
    shown_arguments(&flags);
    Config::validate_flags(&flags, &env).is_ok()
}
