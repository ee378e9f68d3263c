//! Keeps the code of the `.proto` files current. It is committed, so that users compile no generator.

use crate::paths;
use anyhow::{Context, Result};
use std::{collections::BTreeMap, ffi::OsString, fs, io, path::Path};

/// The committed code, from the workspace's root.
pub(crate) const FOLDERS: [&str; 3] = ["api/generated", "api/grpc/generated", "consensus/generated"];

/// Where this crate's build script has generated the code from the current `.proto` files.
const CURRENT: &str = env!("OUT_DIR");

/// Replaces the committed code.
pub(crate) fn run() -> Result<()> {
    FOLDERS.into_iter().try_for_each(replace)
}

fn replace(folder: &str) -> Result<()> {
    let current = files_in(&Path::new(CURRENT).join(folder))
        .with_context(|| format!("cannot read {CURRENT}/{folder}"))?;
    let folder = paths::root().join(folder);
    fs::remove_dir_all(&folder)
        .and_then(|()| fs::create_dir(&folder))
        .and_then(|()| current.iter().try_for_each(|(name, content)| fs::write(folder.join(name), content)))
        .with_context(|| format!("cannot write {}", folder.display()))
}

fn files_in(folder: &Path) -> io::Result<BTreeMap<OsString, Vec<u8>>> {
    let read = |entry: fs::DirEntry| Ok((entry.file_name(), fs::read(entry.path())?));
    fs::read_dir(folder)?.map(|entry| read(entry?)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generated_code_is_current() {
        for folder in FOLDERS {
            let committed = files_in(&paths::root().join(folder)).unwrap();
            let current = files_in(&Path::new(CURRENT).join(folder)).unwrap();
            let stale = committed
                .keys()
                .chain(current.keys())
                .find(|name| committed.get(*name) != current.get(*name));
            assert_eq!(stale, None, "{folder} is out of date: run `cargo xtask protos`");
        }
    }
}
