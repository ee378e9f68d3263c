//! The text formats of Go's standard library that etcd's tools print and accept.
//!
//! Scripts depend on them: durations such as `1m30s`, quoted strings, numbers with a base prefix, and their
//! exact error messages.

pub mod scan;

pub use oxetcd_gotext::{duration, number, quote, words};

/// Formats the client's dial error, which contains the address, as Go does.
pub fn dial_error(error: &std::io::Error) -> String {
    let text = error.to_string();
    match text.rsplit_once(": ") {
        Some((dialled, _)) if error.kind() == std::io::ErrorKind::ConnectionRefused => {
            format!("{dialled}: connect: connection refused")
        }
        _ => text,
    }
}

/// An error of the operating system in lower case and without its number, as Go shows it.
pub fn os_error(error: &std::io::Error) -> String {
    oxetcd_gotext::os::error_text(error)
}
