//! Notices that the data directory was replaced under a running member, typically by an operator who restores
//! a backup before stopping the member. Anything that the member then wrote by path would damage the restored
//! files.

use std::{
    fs::{File, Metadata},
    io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::Arc,
};

/// A directory as it was at the start. It stays open, so that its inode number is not reused.
#[derive(Clone)]
pub(crate) struct HeldDir {
    path: PathBuf,
    dir: Arc<File>,
}

impl HeldDir {
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        Ok(HeldDir { path: path.to_owned(), dir: Arc::new(File::open(path)?) })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Fails if the path no longer leads to this directory: the files there are not this member's.
    pub(crate) fn check(&self) -> io::Result<()> {
        let held = self.dir.metadata()?;
        let is_held = |named: Metadata| named.dev() == held.dev() && named.ino() == held.ino();
        if self.path.metadata().is_ok_and(is_held) {
            return Ok(());
        }
        let text = format!("{} was removed or replaced while the member ran", self.path.display());
        Err(io::Error::new(io::ErrorKind::NotFound, text))
    }
}
