//! Contexts: named connection settings from a file, which supply the global flags that were not given.
//!
//! A command must not reach another cluster than the user means, and neither must a context's credentials. A
//! variable may have been exported long ago, for another cluster. So `--context` makes etcdctl ignore all
//! [connection variables](connection_variables), and `ETCDCTL_CONTEXT` is refused beside one that contradicts
//! its context. A command whose flags name its endpoints uses a context only if `--context` selects it, so a
//! script that inherits `ETCDCTL_CONTEXT` runs as it would without it. The v2 client refuses every context.

use super::{environment, global};
use crate::{
    args::{Failure, Flag, Matches, Value},
    exit,
    go::{os_error, quote::quote},
    remedy,
};
use oxetcd_config::{Section, parse_sections};
use std::{
    env,
    os::unix::ffi::OsStringExt as _,
    path::{Path, PathBuf},
};

/// The variable that selects a context if `--context` is not given.
pub(super) const VARIABLE: &str = "ETCDCTL_CONTEXT";

const KEYS: [&str; 6] = ["endpoints", "cacert", "cert", "key", "user", "password-file"];

/// The flags that say which cluster a command uses, and as whom.
static CONNECTION_FLAGS: [&Flag; 12] = [
    &global::ENDPOINTS,
    &global::DISCOVERY_SRV,
    &global::DISCOVERY_SRV_NAME,
    &global::CACERT,
    &global::CERT,
    &global::KEY,
    &global::USER,
    &global::PASSWORD,
    &global::AUTH_JWT_TOKEN,
    &global::INSECURE_TRANSPORT,
    &global::INSECURE_DISCOVERY,
    &global::INSECURE_SKIP_TLS_VERIFY,
];

/// The variables of [`CONNECTION_FLAGS`].
pub(super) fn connection_variables() -> impl Iterator<Item = String> {
    CONNECTION_FLAGS.iter().map(|flag| environment::variable(flag.name))
}

/// The name in [`VARIABLE`], unless the variable is unset or empty.
pub(crate) fn name_in_environment() -> Option<String> {
    env::var_os(VARIABLE).filter(|name| !name.is_empty()).map(|name| name.to_string_lossy().into_owned())
}

/// Adds the settings of the selected context to `matches`, which already holds the flags and the variables.
/// Afterwards `--context` is set in `matches` if, and only if, a context is in use.
pub(super) fn apply(matches: &mut Matches) -> Result<(), Failure> {
    let is_given = |flag| matches.is_set(flag) && !matches.value(flag).to_string().is_empty();
    let has_endpoints = is_given(&global::ENDPOINTS) || is_given(&global::DISCOVERY_SRV);
    let is_exported =
        |flag: &Flag| env::var_os(environment::variable(flag.name)).is_some_and(|value| !value.is_empty());
    let context = match name_in_environment() {
        _ if matches.is_set(&global::CONTEXT) => Context::load(&matches.text(&global::CONTEXT))?,
        None => return Ok(()),
        // Not even the CA applies: it would turn on TLS, and replace the system's trusted CAs.
        Some(_)
            if [&global::ENDPOINTS, &global::DISCOVERY_SRV]
                .into_iter()
                .any(|flag| is_given(flag) && !is_exported(flag)) =>
        {
            remedy::show(&format!("{VARIABLE} is ignored beside endpoints; pass --context to use it"));
            return Ok(());
        }
        Some(name) => {
            let context = Context::load(&name)?;
            for flag in CONNECTION_FLAGS.into_iter().filter(|flag| is_exported(flag)) {
                if context.contradicts(flag, matches)? {
                    let variable = environment::variable(flag.name);
                    return Err(bad_args(format!(
                        "{variable} contradicts the context {} of {VARIABLE}; unset one of them, or pass --context to ignore {variable}",
                        quote(&name)
                    )));
                }
            }
            context
        }
    };
    matches.set(&global::CONTEXT, Value::Text(context.name.clone().into_bytes()));

    let endpoints = context.endpoints()?;
    if !has_endpoints {
        matches.set(&global::ENDPOINTS, Value::List(endpoints.into_iter().map(Vec::from).collect()));
    }
    for flag in [&global::CACERT, &global::CERT, &global::KEY] {
        if let Some(path) = context.path(flag.name)?.filter(|_| !matches.is_set(flag)) {
            matches.set(flag, Value::Text(path.into_os_string().into_vec()));
        }
    }
    let Some(user) = context.value("user")? else { return Ok(()) };
    if !matches.is_set(&global::USER) {
        matches.set(&global::USER, Value::Text(user.into()));
    }
    // The password belongs to the context's user, and is never sent in the name of another user.
    let needs_password = matches.bytes(&global::USER) == user.as_bytes()
        && !matches.is_set(&global::PASSWORD)
        && matches.bytes(&global::AUTH_JWT_TOKEN).is_empty();
    if let Some(path) = context.path("password-file")?.filter(|_| needs_password) {
        matches.set(&global::PASSWORD, Value::Text(read_password(&path)?.into_bytes()));
    }
    Ok(())
}

/// The host and port of `endpoint`, which may be written with or without a scheme.
fn address(endpoint: &str) -> &str {
    endpoint.split_once("://").map_or(endpoint, |(_, rest)| rest).trim().trim_end_matches('/')
}

/// One context of the file.
struct Context {
    file: PathBuf,
    name: String,
    settings: Section,
}

impl Context {
    /// Whether the value of `flag` differs from what this context says. A value that only adds to the context,
    /// such as the password of its user, does not.
    fn contradicts(&self, flag: &Flag, matches: &Matches) -> Result<bool, Failure> {
        Ok(match flag.name {
            "endpoints" => {
                let listed = self.endpoints()?;
                !matches
                    .list(flag)
                    .iter()
                    .all(|given| listed.iter().any(|own| address(own) == address(given)))
            }
            "discovery-srv" => true,
            "cacert" | "cert" | "key" => {
                self.path(flag.name)?.is_some_and(|own| own != Path::new(&matches.text(flag)))
            }
            "user" => {
                self.value("user")?.is_some_and(|own| matches.text(flag).split(':').next() != Some(own))
            }
            _ => false,
        })
    }

    fn load(name: &str) -> Result<Self, Failure> {
        // The XDG specification says to ignore a relative path.
        let directory = env::var_os("XDG_CONFIG_HOME").map(PathBuf::from).filter(|path| path.is_absolute());
        let directory = match directory {
            Some(directory) => directory,
            None => home()?.join(".config"),
        };
        let file = directory.join("etcdctl/contexts.yaml");
        let content = read(&file, "the contexts")?;
        let mut contexts = parse_sections(&content, &file.to_string_lossy()).map_err(bad_args)?;
        let Some(settings) = contexts.remove(name) else {
            let names: Vec<_> = contexts.into_keys().collect();
            let known = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
            return Err(bad_args(format!("unknown context {}; {} has {known}", quote(name), file.display())));
        };
        let context = Context { file, name: name.to_owned(), settings };
        if let Some(key) = context.settings.keys().find(|key| !KEYS.contains(&key.as_str())) {
            let problem = format!("unknown key {}; the keys are {}", quote(key), KEYS.join(", "));
            return Err(context.invalid(&problem));
        }
        match context.value("user")? {
            None if context.settings.contains_key("password-file") => {
                Err(context.invalid("password-file needs a user"))
            }
            // The text after the colon is probably a password, which the member would log as part of the name.
            Some(user) if user.contains(':') => {
                Err(context.invalid("user contains a colon; put the password in a password-file"))
            }
            _ => Ok(context),
        }
    }

    /// The endpoints, which the file gives as a list or separated by commas.
    fn endpoints(&self) -> Result<Vec<&str>, Failure> {
        let items = self.settings.get("endpoints").into_iter().flatten().flat_map(|item| item.split(','));
        let endpoints: Vec<_> = items.map(str::trim).filter(|endpoint| !endpoint.is_empty()).collect();
        if endpoints.is_empty() {
            return Err(self.invalid("endpoints are required"));
        }
        match endpoints.iter().find_map(|endpoint| mistake_in(endpoint)) {
            Some(mistake) => Err(self.invalid(mistake)),
            None => Ok(endpoints),
        }
    }

    fn value(&self, key: &str) -> Result<Option<&str>, Failure> {
        match self.settings.get(key).map(Vec::as_slice) {
            None => Ok(None),
            Some([value]) => Ok(Some(value)),
            Some(_) => Err(self.invalid(&format!("{key} takes one value, not a list"))),
        }
    }

    /// The path under `key`. A relative path starts at the file's directory, so that a context means the same
    /// in every working directory.
    fn path(&self, key: &str) -> Result<Option<PathBuf>, Failure> {
        let Some(path) = self.value(key)? else { return Ok(None) };
        Ok(Some(match path.strip_prefix("~/") {
            Some(below_home) => home()?.join(below_home),
            None => self.file.with_file_name("").join(path),
        }))
    }

    fn invalid(&self, problem: &str) -> Failure {
        bad_args(format!("{}: context {}: {problem}", self.file.display(), quote(&self.name)))
    }
}

/// Names a mistake that would otherwise show only as a timeout. The endpoint may hold a password.
fn mistake_in(endpoint: &str) -> Option<&'static str> {
    match endpoint.split_once("://").map_or("http", |(scheme, _)| scheme) {
        _ if endpoint.starts_with("unix") => None,
        _ if endpoint.contains('@') => Some("an endpoint contains credentials; use user and password-file"),
        _ if endpoint.contains(char::is_whitespace) => Some("separate the endpoints with commas"),
        "http" | "https" => None,
        _ => Some("an endpoint's URL must begin with http:// or https://"),
    }
}

fn home() -> Result<PathBuf, Failure> {
    let home = env::home_dir().filter(|path| path.is_absolute());
    home.ok_or_else(|| bad_args("a context needs the home directory; set HOME to its absolute path"))
}

/// Reads a password file, without its byte order mark and its blank lines.
fn read_password(path: &Path) -> Result<String, Failure> {
    let text = oxetcd_gotext::text::decode(&read(path, "the password")?)
        .map_err(|error| bad_args(format!("{}: {error}", path.display())))?;
    let password = oxetcd_gotext::text::only_line(&text).map(str::to_owned);
    if password.as_ref().is_some_and(|password| password.trim() != password) {
        errln!("Warning: {}: the password begins or ends with a space, which is part of it", path.display());
    }
    password.ok_or_else(|| bad_args(format!("{}: expected one line with the password", path.display())))
}

fn read(path: &Path, what: &str) -> Result<Vec<u8>, Failure> {
    oxetcd_gotext::input::Limit::Settings.read_file(path).map_err(|error| {
        bad_args(format!("cannot read {what} from {}: {}", path.display(), os_error(&error)))
    })
}

fn bad_args(message: impl crate::failure::Cause) -> Failure {
    Failure::new(exit::BAD_ARGS, message)
}
