//! Keeps the code of the `.proto` files current. It is committed, so that users compile no generator.

use crate::paths;
use anyhow::{Context, Result};
use std::{collections::BTreeMap, ffi::OsString, fs, io, path::Path};

/// The committed code, from the workspace's root.
pub(crate) const FOLDERS: [&str; 4] =
    ["api/generated", "api/grpc/generated", "consensus/generated", "server/services/generated"];

/// Where this crate's build script has generated the code from the current `.proto` files.
const CURRENT: &str = env!("OUT_DIR");

/// Replaces the committed code.
pub(crate) fn run() -> Result<()> {
    FOLDERS.into_iter().try_for_each(replace)
}

fn replace(directory: &str) -> Result<()> {
    let current = files_in(&Path::new(CURRENT).join(directory))
        .with_context(|| format!("cannot read {CURRENT}/{directory}"))?;
    let directory = paths::root().join(directory);
    fs::remove_dir_all(&directory)
        .and_then(|()| fs::create_dir(&directory))
        .and_then(|()| {
            current.iter().try_for_each(|(name, content)| fs::write(directory.join(name), content))
        })
        .with_context(|| format!("cannot write {}", directory.display()))
}

fn files_in(directory: &Path) -> io::Result<BTreeMap<OsString, Vec<u8>>> {
    let read = |entry: fs::DirEntry| Ok((entry.file_name(), fs::read(entry.path())?));
    fs::read_dir(directory)?.map(|entry| read(entry?)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generated_code_is_current() {
        for directory in FOLDERS {
            let committed = files_in(&paths::root().join(directory)).unwrap();
            let current = files_in(&Path::new(CURRENT).join(directory)).unwrap();
            let stale = committed
                .keys()
                .chain(current.keys())
                .find(|name| committed.get(*name) != current.get(*name));
            assert_eq!(stale, None, "{directory} is out of date: run `cargo xtask protos`");
        }
    }
}
