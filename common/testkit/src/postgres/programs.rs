//! PostgreSQL's programs, which refuse to run as root.

use std::{
    env, fs,
    os::unix::{fs::chown, process::CommandExt},
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

/// The user and group `nobody`.
const NOBODY: u32 = 65_534;

/// The directory of the server programs: that of `OXETCD_TEST_POSTGRES_BIN`, Debian's newest, or else the one
/// in `PATH`.
pub(super) fn directory() -> Option<PathBuf> {
    if let Some(dir) = env::var_os("OXETCD_TEST_POSTGRES_BIN").filter(|dir| !dir.is_empty()) {
        return Some(dir.into());
    }
    let mut debian: Vec<PathBuf> = fs::read_dir("/usr/lib/postgresql")
        .into_iter()
        .flatten()
        .flatten()
        .map(|version| version.path().join("bin"))
        .collect();
    debian.sort_unstable();
    let path = env::var_os("PATH").unwrap_or_default();
    debian.into_iter().rev().chain(env::split_paths(&path)).find(|dir| dir.join("initdb").is_file())
}

/// One of PostgreSQL's programs.
pub(super) fn command(name: &str) -> Command {
    unprivileged(&directory().unwrap_or_default().join(name))
}

/// A command that runs as `nobody` if this process is root, and ignores libpq's environment variables.
pub(super) fn unprivileged(program: &Path) -> Command {
    let mut command = Command::new(program);
    command.current_dir("/").env("LC_ALL", "C");
    for (name, _) in env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"PG")) {
        command.env_remove(name);
    }
    if rustix::process::geteuid().is_root() {
        command.uid(NOBODY).gid(NOBODY).env("HOME", "/nonexistent");
    }
    command
}

/// Gives a file to the user that [`unprivileged`] commands run as.
pub(super) fn give(path: &Path) {
    if rustix::process::geteuid().is_root() {
        chown(path, Some(NOBODY), Some(NOBODY)).expect("root can change owners");
    }
}

/// The trimmed standard output of a command, or its standard error if it fails.
pub(super) fn output(command: &mut Command) -> std::io::Result<String> {
    let command = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let output = crate::port::without_probes(|| command.spawn())?.wait_with_output()?;
    match output.status.success() {
        true => Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned()),
        false => Err(std::io::Error::other(String::from_utf8_lossy(&output.stderr).into_owned())),
    }
}

/// Like [`output`], but panics if the command fails.
#[track_caller]
pub(super) fn run(command: &mut Command) -> String {
    output(command).unwrap_or_else(|error| panic!("{command:?} failed: {error}"))
}
