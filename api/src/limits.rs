//! Size limits shared by all components.
//!
//! An accepted request must be read, applied, stored, replicated and restored by every later stage. So each
//! limit is defined once, here, at or above etcd's, and every component uses it. `docs/limits.md` is the same
//! table for operators.

/// Maximum nesting depth of transactions, including the outermost. etcd accepts up to `--max-txn-ops`, 128 by
/// default.
pub const TXN_LEVELS: usize = 512;

/// Maximum length of a user or role name: the key size limit of a snapshot file.
pub const AUTH_NAME_BYTES: usize = 32_768;

/// Maximum total length of one member's peer URLs, or of its client URLs.
pub const MEMBER_URLS_BYTES: usize = 64 << 10;

/// Maximum size of the member list that members exchange.
pub const MEMBER_LIST_BYTES: usize = 64 << 20;

/// Maximum length of a v2 key's path. Without TLS etcd accepts no longer request line.
pub const V2_PATH_BYTES: usize = 4096;

/// Maximum nesting depth of directories in a v2 response: that of the longest path, plus the levels hidden
/// from clients.
pub const V2_LEVELS: usize = V2_PATH_BYTES / 2 + 2;

/// Maximum size of the v2 event history kept for watchers. etcd keeps 1,000 events of any size.
pub const V2_HISTORY_BYTES: usize = 16 << 20;

/// Maximum size of all paths and values in the v2 tree, which is sent to a lagging member in one message.
pub const V2_TREE_BYTES: u64 = 256 << 20;

/// The keys with this prefix store the limits of users and prefixes. Tools that copy or replace keys skip them,
/// unless they are named.
pub const LIMITS_PREFIX: &str = "/oxetcd/limits/";
