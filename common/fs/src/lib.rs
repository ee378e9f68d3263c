//! What every part that writes files needs from a Unix file system: durable names, free space, and syncs that
//! leave room for the write-ahead log's.

mod durable;
mod pace;
mod smb;
mod space;

pub use durable::{create_synced, make_dir, rename, replace, sync_dir, sync_name};
pub use pace::SyncPace;
pub use smb::{is_file_on_smb, is_on_smb};
pub use space::{check_spare, extend, free_bytes, free_bytes_of, reserve};
