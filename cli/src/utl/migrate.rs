//! `migrate`: changes the storage version of a stopped member's data.

use super::{failed, modify, require, wait};
use crate::{
    args::{Command, Failure, Flag, Invocation},
    exit,
    go::{
        number::{NumberError, parse_int},
        quote::quote,
    },
};
use oxetcd_datadir::Migrated;

static DATA_DIR: Flag = Flag::text("data-dir", "", "data directory of a stopped member (required)");
static TARGET_VERSION: Flag =
    Flag::text("target-version", "", "target storage version X.Y, at least 3.5 (required)");
static FORCE: Flag =
    Flag::switch("force", "set the version even if the data may be incompatible (not recommended)");

/// The oldest supported target version.
const OLDEST: (u64, u64) = (3, 5);

pub(super) static MIGRATE: Command = Command {
    example: "  etcdutl migrate --data-dir /var/lib/etcd --target-version 3.6",
    flags: &[&DATA_DIR, &FORCE, &TARGET_VERSION],
    run: Some(|invocation| Box::pin(run(invocation))),
    ..Command::new("migrate", "Migrates a stopped member's data to another storage version")
};

async fn run(invocation: &mut Invocation) -> Result<(), Failure> {
    require(invocation, &[&DATA_DIR, &TARGET_VERSION])?;
    let target = target(&invocation.matches.text(&TARGET_VERSION))
        .map_err(|message| Failure::new(exit::BAD_ARGS, message))?;
    let dir = invocation.matches.text(&DATA_DIR);
    let force = invocation.matches.bool(&FORCE);
    let bar = crate::progress::clock("migrating");
    let done = modify(&dir, |dir| oxetcd_datadir::migrate_schema(dir, target, force, wait(invocation)));
    bar.finish_and_clear();
    let version = format!("{}.{}", target.0, target.1);
    match done.map_err(failed)? {
        Migrated::UpToDate => tracing::info!("storage-version" = version, "storage version up-to-date"),
        Migrated::Done => tracing::info!("new-storage-version" = version, "updated storage version"),
        Migrated::Forced => tracing::warn!("storage-version" = version, "forcefully set storage version"),
    }
    Ok(())
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum VersionError {
    #[error("wrong target version format, expected \"X.Y\", got {}", quote(.0))]
    Format(String),
    #[error("failed to parse target version: {0}")]
    Number(#[from] NumberError),
    #[error("failed to parse target version: {} has a negative number", quote(.0))]
    Negative(String),
    #[error("target version \"{0}.{1}\" not supported. Minimal \"3.5\"")]
    TooOld(u64, u64),
}

fn target(text: &str) -> Result<(u64, u64), VersionError> {
    let parts = text.split_once('.').filter(|(_, minor)| !minor.contains('.'));
    let (major, minor) = parts.ok_or_else(|| VersionError::Format(text.to_owned()))?;
    // Parsed as signed, for Go's error messages.
    let number = |part: &str| {
        u64::try_from(parse_int(part.as_bytes(), 10)?).map_err(|_| VersionError::Negative(text.to_owned()))
    };
    let major = number(major)?;
    let minor = number(minor)?;
    if (major, minor) < OLDEST {
        return Err(VersionError::TooOld(major, minor));
    }
    Ok((major, minor))
}

#[cfg(test)]
mod tests {
    use super::target;

    #[test]
    fn a_version_is_two_numbers() {
        assert_eq!(target("3.6"), Ok((3, 6)));
        for bad in ["3", "3.6.1", "3.x", "3.", "", "3.4", "2.9"] {
            assert!(target(bad).is_err(), "{bad}");
        }
    }
}
