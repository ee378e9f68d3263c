//! The child process that opens the copy. Using a separate process measures the memory of startup alone,
//! and lets the parent remove the copy even if the child crashes.

use super::{
    copy::MemberDirs,
    error::{Obstacle, mentions},
    options::Options,
    scratch::Scratch,
    settings::Settings,
};
use crate::served::{Served, open_copy};
use oxetcd_config::Exit;
use oxetcd_logging::{Format, Level, LogOptions, LogStyle, Output};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};
use std::{path::Path, process::Stdio};
use tokio::process::Command;

/// Makes `etcd check-move` the child, and names the copy.
const COPY_VARIABLE: &str = "OXETCD_REHEARSAL_COPY";
/// Failures of the scratch disk or of this process, which a real startup might not encounter.
const LOCAL_ERRORS: [Errno; 7] =
    [Errno::NOSPC, Errno::DQUOT, Errno::FBIG, Errno::IO, Errno::NOMEM, Errno::MFILE, Errno::NOLCK];

/// What the child prints.
#[derive(Serialize, Deserialize)]
pub(super) enum Opened {
    Served(Served),
    /// The error with which startup would fail.
    Failed(String),
}

/// Runs the child on `copy`. Also returns the warnings that startup would log. All messages name the
/// `member`'s paths.
pub(super) async fn open(
    copy: &MemberDirs,
    member: &MemberDirs,
    settings: &Settings,
) -> Result<(Opened, Vec<String>), Obstacle> {
    let mut child = Command::new(std::env::current_exe()?);
    child.arg("check-move").args(settings.arguments()).env(COPY_VARIABLE, &copy.data_dir);
    let output = child.stdin(Stdio::null()).kill_on_drop(true).output().await?;
    let log = String::from_utf8_lossy(&output.stderr);
    let as_members = |text: &str| {
        text.replace(&*copy.wal_dir.to_string_lossy(), &member.wal_dir.to_string_lossy())
            .replace(&*copy.data_dir.to_string_lossy(), &member.data_dir.to_string_lossy())
    };
    let opened = match serde_json::from_slice(&output.stdout) {
        Ok(Opened::Failed(message)) if mentions(&message, &LOCAL_ERRORS) => {
            return Err(Obstacle::Opener(message));
        }
        Ok(Opened::Failed(message)) => Opened::Failed(as_members(&message)),
        Ok(served) => served,
        Err(_) => return Err(Obstacle::Opener(format!("{} {log}", output.status).trim().to_owned())),
    };
    let lines = log.lines().filter_map(|line| serde_json::from_str::<serde_json::Value>(line).ok());
    Ok((opened, lines.filter_map(|line| line["msg"].as_str().map(as_members)).collect()))
}

/// The child's side; `None` in the parent.
pub(super) fn run_if_child(server: crate::Server, args: &[String], env: &[(String, String)]) -> Option<Exit> {
    let copy = Path::new(&env.iter().find(|(name, _)| name == COPY_VARIABLE)?.1);
    if !Scratch::is_at(copy) {
        return Some(Exit { code: 2, stderr: format!("unset {COPY_VARIABLE}\n"), ..Exit::default() });
    }
    #[cfg(target_os = "linux")]
    {
        let _ = rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL));
        // If memory runs out, the kernel is to kill this process and not the member.
        let _ = std::fs::write("/proc/self/oom_score_adj", "1000");
    }
    // The child is no client, and must not ask for a password.
    let env: Vec<_> = env.iter().filter(|(name, _)| name.starts_with("ETCD_")).cloned().collect();
    let load = || -> Result<_, Box<dyn std::error::Error>> {
        Ok(Options::parse(server, args, &env)?.settings.load()?)
    };
    let config = match load() {
        Ok(config) => config,
        Err(error) => return Some(Exit { code: 1, stderr: error.to_string(), ..Exit::default() }),
    };
    let log = LogOptions {
        level: Level::Warn,
        format: Format::Json,
        outputs: vec![Output::Stderr],
        rotation: None,
    };
    let _logging = oxetcd_logging::install(&log, LogStyle::default());
    let opened =
        open_copy(&config, copy).map_or_else(|error| Opened::Failed(error.to_string()), Opened::Served);
    Some(Exit { code: 0, stdout: serde_json::to_string(&opened).unwrap_or_default(), ..Exit::default() })
}
