//! etcdutl: its command tree. The commands work on the files of stopped members.

#[cfg(feature = "archive")]
mod archive;
mod convert;
mod defrag;
mod export;
mod hashkv;
mod migrate;
mod migrate_v2;
mod recover;
mod snapshot;
mod utility;

use crate::{
    args::{Command, Failure, Flag, Invocation},
    exit,
    offline::{TIMEOUT, WRITE_OUT, failed, modify, style, wait},
};
use oxetcd_fs::DataDir;
use std::{fmt::Display, path::Path};

/// The program.
pub static ETCDUTL: Command = Command {
    shared_flags: &[&TIMEOUT, &WRITE_OUT],
    commands: &[
        &defrag::DEFRAG,
        &snapshot::SNAPSHOT,
        &hashkv::HASHKV,
        &utility::VERSION,
        &utility::COMPLETION,
        &migrate::MIGRATE,
        &convert::CONVERT,
        &recover::RECOVER,
        cfg_select! {
            feature = "archive" => &archive::ARCHIVE,
            _ => &Command::not_built("archive", "archive needs a build with the cargo feature \"archive\""),
        },
        &migrate_v2::MIGRATE_V2,
        &export::EXPORT,
        &utility::HELP,
    ],
    ..Command::new("etcdutl", "A command-line tool for etcd's data directories and snapshots.")
};

/// Fails if a required flag is missing.
fn require(invocation: &Invocation, flags: &[&'static Flag]) -> Result<(), Failure> {
    let missing: Vec<_> = flags.iter().filter(|flag| !invocation.matches.is_set(flag)).collect();
    if missing.is_empty() {
        return Ok(());
    }
    let names: Vec<_> = missing.iter().map(|flag| format!("\"{}\"", flag.name)).collect();
    Err(usage(invocation, &format!("required flag(s) {} not set", names.join(", "))))
}

/// Prints a usage error and the command's usage.
fn usage(invocation: &Invocation, message: &str) -> Failure {
    invocation.out.flush();
    crate::args::with_usage(&invocation.path, message, None);
    Failure::silent(exit::ERROR)
}

/// The message of `error`. It points to `--wal-dir` if that was not given, and `data_dir` has a database but
/// no WAL.
fn with_wal_advice(error: impl Display, data_dir: &Path, wal_dir: Option<&Path>) -> String {
    let has_files = |dir: &Path| dir.read_dir().is_ok_and(|mut files| files.next().is_some());
    let layout = DataDir::at(data_dir);
    if wal_dir.is_none() && has_files(&layout.snap()) && !has_files(&layout.wal(None)) {
        return format!("{error}; if the member ran with --wal-dir, give that flag here too");
    }
    error.to_string()
}
