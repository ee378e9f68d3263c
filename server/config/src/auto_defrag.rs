//! The settings of automatic defragmentation.

/// When a member defragments by itself. Both thresholds must be reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
#[non_exhaustive]
pub struct AutoDefragConfig {
    /// The share of the database that must be unused, from 1 to 99.
    pub free_percent: u64,
    /// The number of bytes that must be unused.
    pub free_bytes: u64,
}
