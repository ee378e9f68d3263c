//! A temporary directory in which a package is laid out.

use anyhow::{Context, Result};
use std::{
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::Command,
};
use tempfile::TempDir;

pub(super) struct Tree(TempDir);

impl Tree {
    pub(super) fn new() -> Result<Tree> {
        let tree = Tree(TempDir::with_prefix("dist-")?);
        tree.folder("", 0o755)?;
        Ok(tree)
    }

    pub(super) fn root(&self) -> &Path {
        self.0.path()
    }

    /// The full path of `name`, whose parent directories are created.
    pub(super) fn place(&self, name: &str) -> Result<PathBuf> {
        let path = self.root().join(name.trim_start_matches('/'));
        fs::create_dir_all(path.parent().unwrap_or(self.root()))?;
        Ok(path)
    }

    pub(super) fn folder(&self, name: &str, mode: u32) -> Result<()> {
        let path = self.place(name)?;
        fs::create_dir_all(&path)?;
        Ok(fs::set_permissions(path, Permissions::from_mode(mode))?)
    }

    pub(super) fn write(&self, name: &str, text: &str) -> Result<()> {
        fs::write(self.place(name)?, text).with_context(|| format!("cannot write {name}"))
    }

    pub(super) fn copy(&self, from: &Path, name: &str, mode: u32) -> Result<()> {
        let to = self.place(name)?;
        fs::copy(from, &to).with_context(|| format!("cannot copy {}", from.display()))?;
        Ok(fs::set_permissions(to, Permissions::from_mode(mode))?)
    }

    /// A `tar` command that still lacks the names to pack. They will belong to user and group `owner`.
    pub(super) fn tar(&self, action: &str, archive: &Path, owner: u32) -> Command {
        let mut tar = Command::new("tar");
        tar.arg(action).arg(archive).args(["--sort=name", "--numeric-owner"]);
        tar.args([format!("--owner={owner}"), format!("--group={owner}")]).arg("-C").arg(self.root());
        tar
    }
}
