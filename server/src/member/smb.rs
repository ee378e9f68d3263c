//! Names an SMB share as the likely cause of a failed startup, because its errors look like those of other
//! problems.

use crate::Error;
use oxetcd_config::Config;
use oxetcd_node::FatalError;
use std::path::PathBuf;

/// Warns if the member's data is on an SMB share, and returns the directory that is.
pub(super) fn warn(config: &Config) -> Option<PathBuf> {
    if config.delegated.log.is_some() {
        return None;
    }
    let member = &config.member;
    let wal_dir = member.wal_path();
    let dir = [member.dir().snap(), wal_dir].into_iter().find(|dir| oxetcd_fs::is_on_smb(dir))?;
    tracing::warn!(dir = %dir.display(), "the data is on an SMB share, which is not supported; use a local file system or NFS");
    Some(dir)
}

/// Adds the `share` to an error of the member's files.
pub(super) fn explain(error: Error, share: Option<PathBuf>) -> Error {
    match (error, share) {
        (Error::Node(source), Some(dir)) if is_of_files(&source) => {
            Error::Smb { dir, source: Box::new(source) }
        }
        (error, _) => error,
    }
}

fn is_of_files(error: &FatalError) -> bool {
    match error {
        FatalError::Failed(cause) => is_of_files(cause),
        FatalError::Data(_)
        | FatalError::Engine(_)
        | FatalError::Store(_)
        | FatalError::Wal(_)
        | FatalError::Snapshot(_)
        | FatalError::System(_) => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_error_of_the_files_on_a_share_names_smb() {
        let of_files = || Error::Node(FatalError::System(std::io::Error::other("busy")));
        let share = || Some(PathBuf::from("/share"));
        let text = explain(of_files(), share()).to_string();
        assert!(text.contains("busy") && text.contains("/share is on an SMB share"), "{text}");
        let of_memory = Error::LockMemory(std::io::Error::other("refused"));
        for error in [explain(of_files(), None), explain(of_memory, share())] {
            assert!(!error.to_string().contains("SMB"), "{error}");
        }
    }
}
