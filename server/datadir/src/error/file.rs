//! Errors of file replacement and ownership, with I/O errors formatted as Go does.

use std::{io, path::PathBuf};

/// Why a file was not replaced.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ReplaceError {
    /// The file is a mount point.
    #[error("{} is a mount point and cannot be replaced: mount its directory instead", .0.display())]
    MountPoint(PathBuf),
    /// The file is open on an SMB share, where a rename over it would delete it.
    #[error("{} is on an SMB share, where it cannot be replaced safely: copy the data to a local file system", .0.display())]
    Smb(PathBuf),
    /// Another process is replacing the same file.
    #[error("{} is being written by another process", .0.display())]
    Busy(PathBuf),
    /// The temporary file cannot be created.
    #[error("could not open {0} (open {0}: {1})", .path.display(), reason(.source))]
    Open {
        /// Its path.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The new file or its name cannot be synced.
    #[error("could not fsync {}: {}", .path.display(), reason(.source))]
    Sync {
        /// Its path.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The new file cannot be renamed.
    #[error("could not rename {0} to {1} (rename {0} {1}: {2})", .from.display(), .to.display(), reason(.source))]
    Rename {
        /// The temporary file.
        from: PathBuf,
        /// The file to replace.
        to: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The rename has failed, and may have removed the old file. An SMB share does that if the old file is
    /// open.
    #[error(
        "could not replace {0} ({2}), and the file system may have removed it, as SMB shares do; rename the complete new file {1} to {0}",
        .to.display(), .kept.display(), reason(.source)
    )]
    Pending {
        /// The new file.
        kept: PathBuf,
        /// The file to replace.
        to: PathBuf,
        /// The cause.
        source: io::Error,
    },
}

/// The owner or mode of a file could not be set.
#[derive(Debug, thiserror::Error)]
#[error("cannot give {} to its owner {uid}:{gid}: {}", .path.display(), reason(.source))]
pub struct OwnershipError {
    pub(crate) path: PathBuf,
    pub(crate) uid: u32,
    pub(crate) gid: u32,
    pub(crate) source: io::Error,
}

/// An OS error in lower case and without its number, as Go prints it.
pub(crate) fn reason(error: &io::Error) -> String {
    let text = error.to_string();
    let text = text.split(" (os error").next().unwrap_or_default();
    let mut chars = text.chars();
    chars.next().map(|first| first.to_lowercase().chain(chars).collect()).unwrap_or_default()
}

/// Bytes as Go prints them: decimal numbers separated by spaces.
pub(super) fn decimal(bytes: &[u8]) -> String {
    bytes.iter().map(u8::to_string).collect::<Vec<_>>().join(" ")
}
