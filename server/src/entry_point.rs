//! Lets the images run a command that names its binary, as in
//! `docker run IMAGE /usr/local/bin/etcd --name a`.
//!
//! etcd's image has no entry point, so commands written for it begin with the binary. Ours has `etcd` as its
//! entry point, which therefore gets that name as its first argument.

use std::{
    env,
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::{Command, ExitCode},
};

/// Where both etcd's image and ours have the binaries.
const IMAGE_DIR: &str = "/usr/local/bin";

/// Replaces this process if its first argument names one of our binaries. Returns an exit code if that fails.
pub(crate) fn exec_named_program() -> Option<ExitCode> {
    let mut args = env::args_os().skip(1);
    let program = resolve(Path::new(&args.next()?))?;
    let error = Command::new(&program).args(args).exec();
    eprintln!("cannot run {}: {error}", program.display());
    Some(ExitCode::FAILURE)
}

/// The binary of this installation that `word` names. A path into another directory may mean another release.
fn resolve(word: &Path) -> Option<PathBuf> {
    let program = match word.file_name()?.to_str()? {
        "etcd" => env::current_exe().ok()?,
        tool @ ("etcdctl" | "etcdutl") => env::current_exe().ok()?.with_file_name(tool),
        _ => return None,
    };
    let is_ours = [Path::new(""), Path::new(IMAGE_DIR), program.parent()?].contains(&word.parent()?);
    is_ours.then_some(program)
}
