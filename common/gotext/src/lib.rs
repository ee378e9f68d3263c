//! Flags, numbers, durations, quoted strings and URLs as Go parses and formats them, with Go's error messages.
//!
//! ```
//! use oxetcd_gotext::{duration::GoDuration, number::parse_int};
//!
//! fn main() -> Result<(), oxetcd_gotext::duration::DurationError> {
//!     assert_eq!(parse_int(b"8_000", 0), Ok(8000));
//!     assert_eq!(GoDuration::from_bytes(b"90s")?.to_string(), "1m30s");
//!     Ok(())
//! }
//! ```

pub mod duration;
pub mod flags;
pub mod hint;
pub mod input;
pub mod number;
pub mod os;
pub mod quote;
pub mod text;
pub mod url;
pub mod utf8;
pub mod version;
pub mod words;
