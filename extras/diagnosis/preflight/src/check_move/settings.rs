//! The member's settings: where they come from, and whether a member can start with them.

use super::{
    error::{UsageError, mentions},
    identity::run_as,
    process::Process,
    report::Report,
};
use crate::{
    Server,
    check_config::{ACCESS, SETTINGS, SettingsCheck, UNKNOWN_KEYS, command_line},
};
use oxetcd_config::{Config, ConfigError, Exit, Locate};
use oxetcd_diagnosis::{Finding, Findings, Severity};
use rustix::io::Errno;
use std::{
    fs::{self, File},
    io,
    os::fd::AsRawFd as _,
    path::Path,
};

/// A larger file is not read to see what kind it is.
const MAX_FILE_BYTES: u64 = 1 << 20;

pub(super) struct Settings {
    server: Server,
    /// With `--pid`.
    pub(super) process: Option<Process>,
    /// The member's arguments on the dry run's command line. They follow those of the process.
    given: Vec<String>,
    command: Vec<String>,
    env: Vec<(String, String)>,
    file: Option<String>,
}

impl Settings {
    /// With a `pid`, that process's variables replace `env`.
    pub(super) fn new(
        server: Server,
        pid: Option<u32>,
        given: Vec<String>,
        env: &[(String, String)],
    ) -> Result<Self, UsageError> {
        let process = pid.map(Process::read).transpose()?;
        let mut command = command_line(&given);
        command.splice(1..1, process.iter().flat_map(|process| process.args.clone()));
        let env = process.as_ref().map_or(env, |process| &process.env).to_vec();
        let file = config_file(&command, &env);
        match (&file, &process) {
            // As `--pid $(pgrep etcd)` gives them on a machine with several members.
            (_, Some(_)) if given.first().is_some_and(|next| next.parse::<u32>().is_ok()) => {
                return Err(UsageError::SeveralPids);
            }
            (Some(_), Some(_)) if !given.is_empty() => return Err(UsageError::PidAndFile),
            (Some(file), None) => check_kind(file)?,
            _ => {}
        }
        Ok(Settings { server, process, given, command, env, file })
    }

    /// The arguments that give another dry run these settings. They hold none of the process's secrets.
    pub(super) fn arguments(&self) -> impl Iterator<Item = String> {
        self.given
            .iter()
            .cloned()
            .chain(self.process.as_ref().map(|process| format!("--pid={}", process.pid)))
    }

    /// Whether the member is known to run with exactly these settings. A file may have changed since the
    /// member started.
    pub(super) fn are_in_effect(&self) -> bool {
        self.process.is_some() && self.given.is_empty() && self.file.is_none()
    }

    /// The configuration, with paths that this process can open.
    pub(super) fn load(&self) -> Result<Config, ConfigError> {
        self.with_paths(|locate| (self.server.parse)(&self.command, &self.env, &mut Vec::new(), locate))
            .map(|(config, _)| config)
    }

    fn with_paths<T>(&self, parse: impl FnOnce(Option<Locate<'_>>) -> T) -> T {
        match &self.process {
            Some(process) => parse(Some(&|path| process.locate(path))),
            None => parse(None),
        }
    }

    /// Adds the findings of `etcd check-config`, and returns the configuration if it parses. Fails on a
    /// malformed command line.
    pub(super) fn examine(&self, report: &mut Report) -> Result<Option<Config>, Exit> {
        let (config, SettingsCheck { findings, .. }) = self
            .with_paths(|locate| SettingsCheck::run(self.server, &self.command, &self.env, locate, false))?;
        match self.process.as_ref().map(|process| self.check_as(process)) {
            Some(Ok(findings)) => judge(&findings, true, report),
            Some(Err(error)) => {
                report
                    .findings
                    .add(
                        Severity::Unknown,
                        "settings",
                        format!("file access was not judged as the member's user: {error}"),
                    )
                    .step("Run check-move as root.");
                judge(&findings, false, report);
            }
            None => judge(&findings, false, report),
        }
        Ok(config)
    }

    /// Checks the settings with the rights of `process`. The findings name paths as it sees them.
    fn check_as(&self, process: &Process) -> io::Result<Findings> {
        // The member's user may lack the right to follow `/proc/PID/root`, but can use a descriptor.
        let root = File::open(&process.root)?;
        let prefix = format!("/proc/self/fd/{}", root.as_raw_fd());
        let locate = |path: &str| process.locate_under(Path::new(&prefix), path);
        let checked = run_as(process.pid, || {
            SettingsCheck::run(self.server, &self.command, &self.env, Some(&locate), false)
        })?;
        let (_, checked) = checked.map_err(|exit| io::Error::other(exit.stderr))?;
        let mut findings = Findings::default();
        for found in checked.findings.iter() {
            findings.add(found.severity, found.check, found.summary.replace(&prefix, ""));
        }
        Ok(findings)
    }

    /// How to turn the v2 API off. With a file, flags are ignored, and a flag that repeats a variable stops
    /// the member.
    pub(super) fn how_to_disable_v2(&self) -> String {
        match &self.file {
            Some(file) => format!("add `enable-v2: false` to {file}, in place of any line with that key"),
            None if self.env.iter().any(|(name, _)| name == "ETCD_ENABLE_V2") => {
                "change the member's variable to ETCD_ENABLE_V2=false".to_owned()
            }
            None => "give oxetcd --enable-v2=false as its last flag, and drop that flag if you move back"
                .to_owned(),
        }
    }
}

/// Rates the findings of `check-config` for a migration. `has_members_rights` says whether they were made as the
/// member's user, with its mounts.
fn judge(findings: &Findings, has_members_rights: bool, report: &mut Report) {
    for Finding { severity, check, summary, .. } in findings.iter() {
        let is_denied = mentions(summary, &[Errno::ACCESS, Errno::ROFS]);
        let (severity, step) = match (*severity, *check) {
            (_, UNKNOWN_KEYS) => {
                (Severity::Warning, "Correct or remove the unknown keys, which a member ignores at startup.")
            }
            (Severity::Warning, SETTINGS) | (_, ACCESS) => {
                report.findings.add(Severity::Ok, check, summary);
                continue;
            }
            _ if is_denied && !has_members_rights => (
                Severity::Unknown,
                "Run check-move as root with --pid, or as the member's user with its mounts.",
            ),
            (severity, _) if is_denied => (severity, "Give the member's user access to its files."),
            (severity, _) => (severity, "Correct the settings until `etcd check-config` passes."),
        };
        report.findings.add(severity, SETTINGS, summary).step(step);
    }
}

/// The file from which a member with this command line takes its settings.
fn config_file(command: &[String], env: &[(String, String)]) -> Option<String> {
    let flag = command.iter().enumerate().rev().find_map(|(at, arg)| {
        match arg.strip_prefix('-')?.trim_start_matches('-').strip_prefix("config-file")? {
            "" => command.get(at + 1).map(String::as_str),
            rest => rest.strip_prefix('='),
        }
    });
    let variable = env.iter().find(|(name, _)| name == "ETCD_CONFIG_FILE").map(|(_, path)| path.as_str());
    flag.into_iter().chain(variable).find(|path| !path.is_empty()).map(str::to_owned)
}

/// Rejects what is easily mistaken for a configuration file, without showing its content.
fn check_kind(path: &str) -> Result<(), UsageError> {
    let kind = match fs::metadata(path) {
        Err(_) if path.parse::<u32>().is_ok() => Some("a process id"),
        Ok(file) if file.is_dir() => Some("a directory"),
        // A pipe can be read only once.
        Ok(file) if file.is_file() && file.len() <= MAX_FILE_BYTES => {
            other_kind(&oxetcd_gotext::input::Limit::Settings.read_text(path.as_ref()).unwrap_or_default())
        }
        _ => None,
    };
    kind.map_or(Ok(()), |kind| Err(UsageError::OtherFile { path: path.to_owned(), kind }))
}

fn other_kind(text: &str) -> Option<&'static str> {
    let has_line = |start| text.lines().any(|line| line.starts_with(start));
    let is_assignment = |line: &str| {
        let name = line.trim_start().trim_start_matches("export ").split_once('=').map(|(name, _)| name);
        name.is_some_and(|name| {
            name.contains('_')
                && name.chars().all(|c| c.is_ascii_uppercase() || c.is_ascii_digit() || c == '_')
        })
    };
    // Debian ships its file with all lines commented out.
    let has_only_comments = text.lines().all(|line| line.trim().is_empty() || line.starts_with('#'));
    if has_line("apiVersion:") || text.contains("\"apiVersion\"") {
        Some("a Kubernetes manifest")
    } else if has_line("services:") {
        Some("a Compose file")
    } else if has_line("[Service]") {
        Some("a systemd unit")
    } else if text
        .lines()
        .any(|line| is_assignment(if has_only_comments { line.trim_start_matches('#') } else { line }))
    {
        Some("an environment file")
    } else if has_line("#!") {
        Some("a script")
    } else if has_line("-----BEGIN ") {
        Some("a key or a certificate")
    } else {
        is_plain_text(text).then_some("text without YAML keys")
    }
}

/// Whether a text has content but no YAML key, as a password file does.
fn is_plain_text(text: &str) -> bool {
    let lines = text.lines().map(str::trim);
    let mut lines =
        lines.filter(|line| !["", "---", "..."].contains(line) && !line.starts_with('#')).peekable();
    let has_key =
        |line: &str| line.starts_with('{') || line.split_whitespace().any(|word| word.ends_with(':'));
    lines.peek().is_some() && !lines.any(has_key)
}
