//! `etcd check-config`: whether a member could start with these settings. etcd has no such command.
//!
//! The settings are parsed as at startup; then the listeners, certificates, keys, directories, log files,
//! storage engine and initial cluster are checked, and a stopped member's data. Only the archive's store and
//! the external database are contacted, so a running member is not disturbed. With `--offline`, nothing is
//! contacted, so a systemd unit can run the check before every startup.

mod permissions;

pub(crate) use permissions::is_segment;

use crate::{Problem, Server};
use oxetcd_checks::{RootPassword, check_unnamed_dir, read_root_password};
use oxetcd_config::{ClusterState, Config, Exit, Locate, UNKNOWN_KEY};
use oxetcd_datadir::{EngineDir, EngineOptions};
use oxetcd_diagnosis::{Findings, Severity};
use oxetcd_logging::{Level, Notice, Output};
use oxetcd_node::{
    DataCheck, DataError, FatalError, check_auth_tokens, check_data, check_initial_cluster, check_tls,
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
    has unknown keys. It tries the data of a stopped member; for a running one, see `etcd check-move`.
";

// The names of the checks.
/// A critical finding of this check prevents startup.
pub(crate) const SETTINGS: &str = "settings";
/// Keys that fail the check, although a member ignores them at startup.
pub(crate) const UNKNOWN_KEYS: &str = "unknown-keys";
/// Callers that a running member would refuse with these settings, although etcd admits them.
pub(crate) const ACCESS: &str = "access";
/// Missing permissions with which a member may still start.
const PERMISSIONS: &str = "permissions";
/// An unusable store of the archive, which does not prevent startup either.
const ARCHIVE: &str = "archive";

/// The results of the checks.
#[derive(Default)]
pub(crate) struct SettingsCheck {
    pub(crate) findings: Findings,
    /// The reason why the member may fail to start although its settings are valid.
    doubt: Option<&'static str>,
}

/// Checks the configuration given by `args` (those after `check-config`) and the environment.
pub fn run(server: Server, args: &[String], env: &[(String, String)]) -> Exit {
    if asks_for_help(args) {
        return Exit { code: 0, stdout: USAGE.to_owned(), ..Exit::default() };
    }
    let (offline, args): (Vec<_>, Vec<_>) = args.iter().cloned().partition(|arg| arg == "--offline");
    let (config, mut check) =
        match SettingsCheck::run(server, &command_line(&args), env, None, offline.is_empty()) {
            Ok(checked) => checked,
            Err(exit) => return exit,
        };
    if let Some(config) = config.filter(|config| config.delegated.log.is_none()) {
        check.try_data(&config, offline.is_empty());
    }
    check.report()
}

pub(crate) fn asks_for_help(args: &[String]) -> bool {
    args.iter().any(|arg| matches!(arg.trim_start_matches('-'), "h" | "help") && arg.starts_with('-'))
}

/// The command line of a member, from the arguments of a check. If the first argument is not a flag, it names
/// the configuration file.
pub(crate) fn command_line(args: &[String]) -> Vec<String> {
    let mut command = [&["etcd".to_owned()], args].concat();
    if let Some(file) = command.get_mut(1).filter(|first| !first.starts_with('-')) {
        file.insert_str(0, "--config-file=");
    }
    command
}

fn refusals(config: &Config) -> Vec<&'static str> {
    let peer = &config.security.peer.options;
    let verifies_peers =
        !peer.is_empty() && peer.asks_callers() && config.listen.peer.iter().any(|url| url.is_tls());
    let admits_any_name = verifies_peers && peer.allowed_cns.is_empty() && peer.allowed_hostnames.is_empty();
    let all = [
        (config.listen.cors.is_empty(), "web pages of other origins are refused, unless --cors lists them"),
        (
            config.listen.host_whitelist.is_empty() && !config.listen.client.iter().all(|url| url.is_tls()),
            "browsers without TLS are refused at names that are not advertised, unless --host-whitelist lists them",
        ),
        (
            admits_any_name,
            "with authentication, users' certificates are refused as peers, and so are strangers' that have no SAN or \
             are only for clients, unless --peer-cert-allowed-cn lists them",
        ),
        (
            config.auth.root_password.is_some(),
            "ETCD_ROOT_PASSWORD enables authentication at startup, so anonymous clients are refused",
        ),
        (true, "with authentication, a login with an empty password is refused"),
    ];
    all.into_iter().filter_map(|(applies, text)| applies.then_some(text)).collect()
}

/// Formats a notice as one line.
fn words(notice: &Notice) -> String {
    let mut text = notice.message.clone();
    for (name, value) in notice.logged_fields() {
        // Writing to a string does not fail.
        let _ = match value.as_str() {
            // An unknown variable may hold a secret under any name.
            Some(value) if *name == "environment-variable" => {
                write!(text, " {name}={}", value.split('=').next().unwrap_or_default())
            }
            Some(value) => write!(text, " {name}={value}"),
            None => write!(text, " {name}={value}"),
        };
    }
    text
}

impl SettingsCheck {
    /// Checks all but the member's data. Also returns the configuration, if it parses. Fails on a malformed
    /// command line.
    pub(crate) fn run(
        server: Server,
        command: &[String],
        env: &[(String, String)],
        locate: Option<Locate<'_>>,
        is_online: bool,
    ) -> Result<(Option<Config>, Self), Exit> {
        let mut check = SettingsCheck::default();
        let mut notices = Vec::new();
        let mut parsed = None;
        match (server.parse)(command, env, &mut notices, locate) {
            Ok((config, check_extras)) => {
                check.look(&config);
                for refusal in refusals(&config) {
                    check.findings.add(Severity::Ok, ACCESS, refusal);
                }
                for problem in check_extras(&config, is_online) {
                    match problem {
                        Problem::Warning(text) => check.warn([text]),
                        Problem::NoBackups(text) => _ = check.findings.add(Severity::Critical, ARCHIVE, text),
                        Problem::Refusal(text) => check.refuse(text),
                    }
                }
                parsed = Some(config);
            }
            Err(error) => match error.usage_exit(server.table) {
                Some(exit) => return Err(exit),
                None => check.refuse(error),
            },
        }
        for notice in notices.iter().filter(|notice| notice.level >= Level::Warn) {
            let problem =
                notice.fields.iter().find(|(name, _)| *name == "problem").map(|(_, problem)| problem);
            match problem.and_then(|problem| problem.as_str()) {
                Some(problem) if notice.message == UNKNOWN_KEY => {
                    _ = check.findings.add(Severity::Critical, UNKNOWN_KEYS, problem)
                }
                _ => check.warn([words(notice)]),
            }
        }
        Ok((parsed, check))
    }

    fn try_data(&mut self, config: &Config, is_online: bool) {
        let checked = check_data(config, is_online, |id, members| {
            self.warn(oxetcd_checks::membership::warnings(config, id, members));
        });
        match checked {
            Ok(DataCheck::NoTakeover) => {}
            Ok(DataCheck::Takeover) => {
                let note = "etcd wrote these data last; `etcd check-move` also checks their cluster";
                self.findings.add(Severity::Ok, "takeover", note);
            }
            Ok(DataCheck::UntriedTakeover) => {
                self.doubt = Some("only `etcd check-move` can try these data of etcd")
            }
            Ok(DataCheck::InUse) => {
                self.doubt = Some(
                    "the data are in use and were not tried; before a move from etcd, run `etcd check-move`",
                );
            }
            Err(refusal @ FatalError::Data(DataError::NotTakenOver(_))) => self.refuse(refusal),
            // A check in a systemd unit must not prevent startup: the member itself decides what to do about
            // damaged data, and with autopilot it replaces the data.
            Err(error) if !is_online || config.delegated.membership => {
                self.warn([error]);
                self.doubt = Some("the member would refuse the data at startup");
            }
            Err(error) => self.refuse(error),
        }
    }

    fn look(&mut self, config: &Config) {
        self.note(oxetcd_datadir::validate_engine(&config.member.backend));
        self.note(check_tls(config));
        self.warn(oxetcd_checks::certificates::warnings(config));
        self.note(check_listeners(config));
        self.try_root_password(config);
        let checked = check_unnamed_dir(config, |warning| self.warn([warning]));
        self.note(checked);
        if let Some(path) = &config.observe.audit_log {
            self.note(check_file("--audit-log", path));
        }
        for output in &config.log.outputs {
            let Output::File(path) = output else { continue };
            self.note(match path.parent() {
                // Rotation creates missing directories.
                Some(dir) if config.log.rotation.is_some() && !path.exists() => {
                    check_dir("--log-outputs", dir)
                }
                _ => check_file("--log-outputs", path),
            });
        }
        self.note(check_auth_tokens(config).map(drop).map_err(|error| format!("--auth-token: {error}")));
        if config.delegated.log.is_none() {
            self.note(check_dir("--data-dir", &config.member.data_dir));
        }
        if let Some(dir) = &config.member.wal_dir {
            self.note(check_dir("--wal-dir", dir));
        }
        let snap_dir = config.member.dir().snap();
        let home =
            EngineDir::for_engine(&config.member.backend, &snap_dir, EngineOptions { max_bytes: None });
        if config.delegated.log.is_none() {
            let is_in_place = home.as_ref().is_ok_and(EngineDir::is_in_place);
            self.try_permissions(config, is_in_place && EngineDir::found_in(&snap_dir).is_none());
        }
        // An unknown engine was already reported.
        if oxetcd_datadir::validate_engine(&config.member.backend).is_ok() {
            self.note(home.map(drop));
        }
        self.note(check_initial_cluster(config));
    }

    fn try_root_password(&mut self, config: &Config) {
        let may_have_users = config.member.dir().member().exists()
            || config.delegated.log.is_some()
            || config.delegated.membership
            || matches!(config.cluster.state, ClusterState::Existing);
        match read_root_password(config, |text| self.warn([text])) {
            Ok(Some(RootPassword::Malformed(error))) if may_have_users => {
                self.warn([format!("{error}; startup fails unless authentication is already enabled")]);
            }
            Ok(Some(RootPassword::Malformed(error))) | Err(error) => self.refuse(error),
            Ok(_) => {}
        }
    }

    fn try_permissions(&mut self, config: &Config, is_in_place: bool) {
        for denied in permissions::denied(config, is_in_place) {
            // Autopilot may set the data aside, and start without them.
            if denied.prevents_start && !config.delegated.membership {
                self.refuse(denied.message);
            } else {
                self.findings.add(Severity::Warning, PERMISSIONS, denied.message);
                self.doubt = Some("the member may fail for lack of permissions");
            }
        }
    }

    fn note(&mut self, checked: Result<(), impl Display>) {
        if let Err(error) = checked {
            self.refuse(error);
        }
    }

    fn refuse(&mut self, error: impl Display) {
        self.findings.add(Severity::Critical, SETTINGS, error.to_string());
    }

    fn warn(&mut self, warnings: impl IntoIterator<Item: Display>) {
        for warning in warnings {
            self.findings.add(Severity::Warning, SETTINGS, warning.to_string());
        }
    }

    fn report(self) -> Exit {
        let mut stdout = String::new();
        for found in self.findings.iter() {
            let kind = match found.severity {
                Severity::Critical => "error",
                Severity::Warning | Severity::Unknown => "warning",
                Severity::Ok => "note",
            };
            let _ = writeln!(stdout, "{kind}: {}", found.summary);
        }
        let fails = |check| {
            self.findings.iter().any(|found| (found.severity, found.check) == (Severity::Critical, check))
        };
        let status = self.findings.status();
        let verdict = match self.doubt {
            _ if fails(SETTINGS) => "a member cannot start with this configuration",
            Some(doubt) => &format!("the settings allow startup, but {doubt}"),
            None if fails(ARCHIVE) => "a member can start, but could not upload to its archive",
            None if fails(UNKNOWN_KEYS) => "a member can start, but would ignore the unknown keys",
            None if status == Severity::Ok => "a member can start with this configuration",
            None => "a member can start with this configuration; see the warnings",
        };
        let _ = writeln!(stdout, "{verdict}");
        Exit { code: u8::from(status == Severity::Critical), stdout, ..Exit::default() }
    }
}

#[derive(Debug, thiserror::Error)]
enum PathError {
    #[error("{flag}: {} is not a directory", path.display())]
    NotADirectory { flag: &'static str, path: PathBuf },
    #[error("{flag}: {} cannot be written: {}", path.display(), oxetcd_gotext::os::error_text(source))]
    NotWritable { flag: &'static str, path: PathBuf, source: io::Error },
}

/// Finds the bind errors that can be detected without opening a socket. [`check_tls`] covers the certificates
/// of the other listeners.
fn check_listeners(config: &Config) -> Result<(), BindError> {
    let listen = &config.listen;
    let peer_tls = &config.security.peer;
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
