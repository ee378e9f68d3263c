//! How large things may be, in one place for all that pass them on.
//!
//! An accepted request must be read, applied, stored, replicated and restored by every later stage. So each limit is
//! defined once, here, at or above etcd's, and every component uses it. `docs/limits.md` is the same table for
//! operators.

/// Most levels of transactions in one another, the outermost counted. etcd takes as many as `--max-txn-ops`, 128 unless set.
pub const TXN_LEVELS: usize = 512;

/// Most bytes of the name of a user or role: keys of a snapshot file cannot be longer.
pub const AUTH_NAME_BYTES: usize = 32_768;

/// Most bytes of all peer URLs of one member, or of its client URLs.
pub const MEMBER_URLS_BYTES: usize = 64 << 10;

/// Most bytes of the list of all members, as members tell it to each other.
pub const MEMBER_LIST_BYTES: usize = 64 << 20;

/// Most bytes of the path of a v2 key. etcd takes no longer line of a request without TLS.
pub const V2_PATH_BYTES: usize = 4096;

/// Most directories in one another in one answer of the v2 API: the longest path has no more, and those that clients do
/// not see.
pub const V2_LEVELS: usize = V2_PATH_BYTES / 2 + 2;

/// Most bytes that the changes hold which the v2 API remembers for those who wait. etcd remembers 1,000, however large.
pub const V2_HISTORY_BYTES: usize = 16 << 20;

/// Most bytes of all paths and values in the v2 tree: all of it travels in one message to a member that was away.
pub const V2_TREE_BYTES: u64 = 256 << 20;
