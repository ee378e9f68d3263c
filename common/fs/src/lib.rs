//! What every part that writes files needs from a Unix file system: durable names, the safe replacement of a
//! file, free space, and syncs that leave room for the write-ahead log's. It also has the layout of a
//! member's data directory, which crates of every layer need.

mod data_dir;
mod durable;
mod ownership;
mod pace;
mod replacement;
mod space;
mod volume;

pub use data_dir::DataDir;
pub use durable::{create_synced, make_dir, rename, replace, sync_dir, sync_name};
pub use ownership::{
    FileAccess, Ownership, copy_ownership, copy_tree_ownership, inherit_owner, without_digits,
};
pub use pace::SyncPace;
pub use replacement::{
    ReplaceError, Replacement, is_foreign, keep_pending, may_have_deleted, pending_path, rename_open,
};
pub use space::{check_spare, extend, free_bytes, free_bytes_of, reserve};
pub use volume::{LOST_AND_FOUND, is_file_on_smb, is_mount_point, is_on_smb};
