//! `etcd check-config`: whether a member could start with these settings. Not a command of etcd's.
//!
//! The settings are parsed as at startup; then the listeners, certificates, keys, directories, log files, storage engine
//! and initial cluster are checked. Only the archive's store and the external database are contacted, so a running member is not disturbed. With
//! `--offline` not even that, so that a systemd unit can run it before each start.

use oxetcd_config::{Config, Exit, UNKNOWN_KEY};
use oxetcd_datadir::{EngineHome, EngineOptions};
use oxetcd_logging::{Level, Notice, Output};
use oxetcd_node::{
    check_archive, check_auth_tokens, check_datastore, check_initial_cluster, check_tls, probe_archive,
};
use oxetcd_transport::server::BindError;
use rustix::{
    fs::{Access, access},
    io::Errno,
};
use std::{
    fmt::{Display, Write as _},
    io,
    path::{Path, PathBuf},
};

const USAGE: &str = "\
Usage:
  etcd check-config FILE
  etcd check-config [flags]
    Checks whether a member could start with these settings (flags, ETCD_* variables or a file), and reports
    every problem. Reads files and directories, and changes none. It tries the --archive-url and the
    --datastore-endpoint, unless --offline is given. Exits with 1 if a member could not start or archive, or if the file
    has unknown keys.
";

/// The results of the checks.
#[derive(Default)]
struct Findings {
    errors: Vec<String>,
    warnings: Vec<String>,
    /// How many of the errors are unknown keys, which do not stop a start.
    unknown_keys: usize,
    /// Whether one of the errors is the archive's store, which does not stop a start either.
    cannot_archive: bool,
}

/// Checks the configuration given by `args` (those after `check-config`) and the environment.
pub fn run(args: &[String], env: &[(String, String)]) -> Exit {
    if args.iter().any(|arg| matches!(arg.trim_start_matches('-'), "h" | "help") && arg.starts_with('-')) {
        return Exit { code: 0, stdout: USAGE.to_owned(), stderr: String::new() };
    }
    let (offline, args): (Vec<_>, Vec<_>) = args.iter().cloned().partition(|arg| arg == "--offline");
    let mut command = vec!["etcd".to_owned()];
    let (file, flags) = match args.split_first() {
        Some((file, flags)) if !file.starts_with('-') => (Some(file), flags),
        _ => (None, &args[..]),
    };
    command.extend(file.map(|file| format!("--config-file={file}")));
    command.extend(flags.iter().cloned());
    let (mut findings, mut notices) = (Findings::default(), Vec::new());
    match Config::parse(&command, env, &mut notices).map(|(config, _)| config) {
        Ok(config) => {
            findings.look(&config);
            findings.try_archive(&config, offline.is_empty());
            let checked = check_datastore(&config, offline.is_empty());
            findings.warnings.extend(checked.iter().flatten().map(ToString::to_string));
            findings.note(checked.map(drop));
        }
        Err(error) => match error.usage_exit() {
            Some(exit) => return exit,
            None => findings.errors.push(error.to_string()),
        },
    }
    for notice in notices.iter().filter(|notice| notice.level >= Level::Warn) {
        let problem = notice.fields.iter().find(|(name, _)| *name == "problem").map(|(_, problem)| problem);
        match problem.and_then(|problem| problem.as_str()).filter(|_| notice.message == UNKNOWN_KEY) {
            // Startup ignores an unknown key, but a check reports it as an error.
            Some(problem) => {
                findings.errors.push(problem.to_owned());
                findings.unknown_keys += 1;
            }
            None => findings.warnings.push(words(notice)),
        }
    }
    findings.report()
}

/// Formats a notice as one line.
fn words(notice: &Notice) -> String {
    let mut text = notice.message.clone();
    for (name, value) in &notice.fields {
        // Writing to a string does not fail.
        let _ = match value.as_str() {
            Some(value) => write!(text, " {name}={value}"),
            None => write!(text, " {name}={value}"),
        };
    }
    text
}

impl Findings {
    fn look(&mut self, config: &Config) {
        self.note(oxetcd_datadir::validate_engine(&config.member.backend));
        self.note(check_tls(config));
        self.note(check_listeners(config));
        let password = crate::member::read_root_password(config, |text| self.warnings.push(text.to_owned()));
        self.note(password.map(drop));
        if let Some(path) = &config.observe.audit_log {
            self.note(check_file("--audit-log", path));
        }
        for output in &config.log.outputs {
            let Output::File(path) = output else { continue };
            self.note(match path.parent().filter(|_| config.log.rotation.is_some() && !path.exists()) {
                // Rotation creates missing directories.
                Some(dir) => check_dir("--log-outputs", dir),
                None => check_file("--log-outputs", path),
            });
        }
        self.errors.extend(check_auth_tokens(config).err().map(|error| format!("--auth-token: {error}")));
        if config.datastore().endpoint.is_none() {
            self.note(check_dir("--data-dir", &config.member.data_dir));
        }
        if let Some(dir) = &config.member.wal_dir {
            self.note(check_dir("--wal-dir", dir));
        }
        let snap_dir = config.member.data_dir.join("member").join("snap");
        let home =
            EngineHome::for_engine(&config.member.backend, &snap_dir, EngineOptions { max_bytes: None });
        // An unknown engine was already reported.
        if oxetcd_datadir::validate_engine(&config.member.backend).is_ok() {
            self.note(home.map(drop));
        }
        self.note(check_initial_cluster(config));
    }

    fn try_archive(&mut self, config: &Config, is_online: bool) {
        let checked = check_archive(config);
        if checked.is_ok() && is_online {
            let probed = probe_archive(config);
            self.cannot_archive = probed.is_err();
            self.note(probed);
        }
        self.note(checked);
    }

    fn note(&mut self, found: Result<(), impl Display>) {
        self.errors.extend(found.err().map(|error| error.to_string()));
    }

    fn report(self) -> Exit {
        let mut stdout = String::new();
        let lines = self.errors.iter().map(|text| ("error", text));
        for (kind, text) in lines.chain(self.warnings.iter().map(|text| ("warning", text))) {
            let _ = writeln!(stdout, "{kind}: {text}");
        }
        stdout.push_str(match (self.errors.len(), self.warnings.len()) {
            (0, 0) => "a member can start with this configuration\n",
            (0, _) => "a member can start with this configuration; see the warnings\n",
            (errors, _) if errors == self.unknown_keys => {
                "a member can start, but would ignore the unknown keys\n"
            }
            (errors, _) if self.cannot_archive && errors == self.unknown_keys + 1 => {
                "a member can start, but could not upload to its archive\n"
            }
            _ => "a member cannot start with this configuration\n",
        });
        Exit { code: u8::from(!self.errors.is_empty()), stdout, stderr: String::new() }
    }
}

#[derive(Debug, thiserror::Error)]
enum PathError {
    #[error("{flag}: {} is not a folder", path.display())]
    NotADirectory { flag: &'static str, path: PathBuf },
    #[error("{flag}: {} cannot be written: {}", path.display(), oxetcd_logging::system_text(source))]
    NotWritable { flag: &'static str, path: PathBuf, source: io::Error },
}

/// Finds the bind errors that can be detected without opening a socket. [`check_tls`] covers the certificates
/// of the other listeners.
fn check_listeners(config: &Config) -> Result<(), BindError> {
    let (listen, peer_tls) = (&config.listen, &config.security.peer);
    if let Some(url) = listen.peer.iter().find(|url| url.is_tls())
        && peer_tls.options.is_empty()
        && !peer_tls.auto_tls
    {
        return Err(BindError::NoCertificate { address: url.to_string() });
    }
    let mut urls = [&listen.peer, &listen.client, &listen.client_http, &listen.metrics].into_iter().flatten();
    match urls.find(|url| !url.is_unix() && url.port().parse::<u16>().is_err()) {
        Some(url) => Err(BindError::InvalidPort { port: url.port().to_owned() }),
        None => Ok(()),
    }
}

/// Checks that a member can append to the file at `path`, or create it.
fn check_file(flag: &'static str, path: &Path) -> Result<(), PathError> {
    let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let checked = match path.metadata() {
        Ok(metadata) if metadata.is_dir() => Err(Errno::ISDIR),
        Ok(_) => access(path, Access::WRITE_OK),
        Err(_) => access(dir, Access::WRITE_OK | Access::EXEC_OK),
    };
    checked.map_err(|error| PathError::NotWritable { flag, path: path.to_owned(), source: error.into() })
}

/// Checks that a member can write to `dir`, or create it.
fn check_dir(flag: &'static str, dir: &Path) -> Result<(), PathError> {
    let absolute = std::path::absolute(dir).unwrap_or_else(|_| dir.to_owned());
    let Some(path) = absolute.ancestors().find(|path| path.exists()).map(Path::to_owned) else {
        return Ok(());
    };
    if !path.is_dir() {
        return Err(PathError::NotADirectory { flag, path });
    }
    access(&path, Access::READ_OK | Access::WRITE_OK | Access::EXEC_OK)
        .map_err(|error| PathError::NotWritable { flag, path, source: error.into() })
}
