//! etcdctl's exit codes.

/// A general failure.
pub const ERROR: u8 = 1;
/// The connection failed, or the server's response was invalid.
pub const BAD_CONNECTION: u8 = 2;
/// The input of `txn`, `watch` or `import` cannot be read.
pub const INVALID_INPUT: u8 = 3;
/// A flag has an unsupported value.
pub const BAD_FEATURE: u8 = 4;
/// The command was interrupted.
pub const INTERRUPTED: u8 = 5;
/// Reading or writing files failed.
pub const IO: u8 = 6;
/// `lock --wait` has given up. It is `EX_TEMPFAIL` of sysexits.h, which few commands use.
pub const LOCK_HELD: u8 = 75;
/// Invalid arguments.
pub const BAD_ARGS: u8 = 128;
