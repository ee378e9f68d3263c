//! Numbers, durations, quoted strings and URLs as Go parses and formats them, with Go's error messages.
//!
//! ```
//! use oxetcd_gotext::{duration::GoDuration, number::parse_int};
//!
//! assert_eq!(parse_int(b"8_000", 0), Ok(8000));
//! assert_eq!(GoDuration::from_bytes(b"90s")?.to_string(), "1m30s");
//! # Ok::<(), oxetcd_gotext::duration::DurationError>(())
//! ```

mod deprecated;
pub mod duration;
#[doc(hidden)]
pub mod hint;
pub mod number;
pub mod os;
#[doc(hidden)]
pub mod password;
pub mod quote;
pub mod url;
#[doc(hidden)]
pub mod utf8;
