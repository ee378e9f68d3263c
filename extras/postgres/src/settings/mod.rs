//! Connection settings, from a libpq URL and libpq's environment variables and files.

mod error;
mod password;
mod ssl;
mod url;

pub use error::SettingsError;

use password::{Password, SecretFile};
use ssl::Ssl;
use std::{
    fmt,
    net::IpAddr,
    path::{Path, PathBuf},
    str::FromStr,
    time::Duration,
};
use tokio_postgres::{
    Config,
    config::{ChannelBinding, TargetSessionAttrs},
};
use url::{PARAMETERS, Parameters, UNSUPPORTED_VARIABLES};

const DEFAULT_SCHEMA: &str = "oxetcd";
/// PostgreSQL would truncate a longer name, so that two clusters could share a schema.
const MAX_NAME_BYTES: usize = 63;

/// Where a cluster's tables are, and how to connect. `Debug` and `Display` show no password.
#[derive(Clone)]
pub struct Settings {
    pub(crate) hosts: Vec<Host>,
    pub(crate) schema: String,
    /// Per address, for the TCP connection; and again for TLS and authentication.
    pub(crate) connect_timeout: Duration,
    /// The connection settings that all hosts share.
    common: Config,
    password: Password,
    /// The user whose lines in a passfile apply.
    login: String,
}

/// One server of a URL.
#[derive(Clone, Debug)]
pub(crate) struct Host {
    /// A host name, an IP address, or the directory of a Unix socket.
    pub(crate) name: String,
    address: Option<IpAddr>,
    pub(crate) port: u16,
    pub(crate) ssl: Ssl,
}

impl Settings {
    /// Parses a libpq URL, with defaults from this process's `PG*` variables, and loads the certificates. The
    /// additional parameter `schema` selects the cluster.
    ///
    /// # Errors
    /// When the URL, a variable or a file is invalid.
    pub fn parse(url: &str, password_file: Option<&Path>) -> Result<Settings, SettingsError> {
        Settings::parse_with_env(url, password_file, |name| std::env::var(name).ok())
    }

    /// [`Settings::parse`] with another environment.
    ///
    /// # Errors
    /// As [`Settings::parse`].
    pub fn parse_with_env(
        url: &str,
        password_file: Option<&Path>,
        env: impl Fn(&str) -> Option<String>,
    ) -> Result<Settings, SettingsError> {
        let mut parameters = url::parse(url)?;
        if password_file.is_some() && parameters.contains_key("password") {
            return Err(SettingsError::TwoPasswords);
        }
        let env = |name: &str| env(name).filter(|value| !value.is_empty());
        for (name, variable) in PARAMETERS.iter().filter(|(_, variable)| !variable.is_empty()) {
            if let Some(value) = env(variable) {
                parameters.entry(name).or_insert(value);
            }
        }
        let is_restricting =
            |(name, harmless): &&(&str, &str)| env(name).is_some_and(|value| value != *harmless);
        if let Some((name, _)) = UNSUPPORTED_VARIABLES.iter().find(is_restricting) {
            return Err(SettingsError::UnsupportedVariable(name));
        }
        let home = env("HOME").map(PathBuf::from);
        let pgpass = || Some(home.as_ref()?.join(".pgpass")).filter(|path| path.exists());
        let passfile = parameters.get("passfile").map(PathBuf::from).or_else(pgpass);
        let password = match (password_file, parameters.get("password")) {
            (Some(path), _) => Password::File(SecretFile::new(path.into())),
            (None, Some(password)) => Password::Given(password.clone()),
            (None, None) => passfile.map(SecretFile::new).map_or(Password::None, Password::Passfile),
        };
        password.read([""; 4])?;
        Ok(Settings {
            hosts: hosts(&parameters, home.as_deref())?,
            schema: schema(&parameters)?,
            connect_timeout: Duration::from_secs(positive(&parameters, "connect_timeout", 5)?.into()),
            common: common(&parameters)?,
            password,
            login: parameters.get("user").cloned().or_else(|| env("USER")).unwrap_or_default(),
        })
    }

    /// The server's settings that correspond to this side's keepalives, in their own units.
    pub(crate) fn server_keepalives(&self) -> Vec<(&'static str, i64)> {
        let config = &self.common;
        if !config.get_keepalives() {
            return Vec::new();
        }
        let seconds = |time: Duration| time.as_secs().cast_signed();
        let all = [
            ("tcp_keepalives_idle", Some(seconds(config.get_keepalives_idle()))),
            ("tcp_keepalives_interval", config.get_keepalives_interval().map(seconds)),
            ("tcp_keepalives_count", config.get_keepalives_retries().map(i64::from)),
            (
                "tcp_user_timeout",
                config.get_tcp_user_timeout().and_then(|time| time.as_millis().try_into().ok()),
            ),
        ];
        all.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()
    }

    /// The driver's settings for one host at `address`, with the current password.
    pub(crate) fn config_for(&self, host: &Host, address: Option<IpAddr>) -> Result<Config, SettingsError> {
        let mut config = self.common.clone();
        config.host(&host.name).port(host.port).connect_timeout(self.connect_timeout);
        if let Some(address) = address {
            config.hostaddr(address);
        }
        let name = if host.name == default_socket_dir() { "localhost" } else { &host.name };
        let database = self.common.get_dbname().unwrap_or(&self.login);
        if let Some(password) = self.password.read([name, &host.port.to_string(), database, &self.login])? {
            config.password(password);
        }
        Ok(config)
    }
}

impl Host {
    /// Its IP addresses. There are none for a Unix socket, or for an address with a zone, which only the
    /// driver can keep. The look-up starts at once.
    pub(crate) fn addresses(&self) -> impl Future<Output = std::io::Result<Vec<IpAddr>>> {
        let is_name = self.address.is_none() && !self.is_unix() && !self.name.contains('%');
        let lookup = is_name.then(|| oxetcd_dns::resolve(&self.name));
        async {
            match lookup {
                Some(lookup) => lookup.await,
                None => Ok(Vec::from_iter(self.address)),
            }
        }
    }

    pub(crate) fn is_unix(&self) -> bool {
        self.name.starts_with('/') && self.address.is_none()
    }
}

fn default_socket_dir() -> &'static str {
    ["/var/run/postgresql"].into_iter().find(|dir| Path::new(dir).is_dir()).unwrap_or("/tmp")
}

fn hosts(parameters: &Parameters, home: Option<&Path>) -> Result<Vec<Host>, SettingsError> {
    let list = |name| parameters.get(name).map_or(Vec::new(), |list| list.split(',').collect::<Vec<&str>>());
    let names = list("host");
    let addresses = list("hostaddr");
    let ports = list("port");
    let count = names.len().max(addresses.len()).max(1);
    let bad_port = || SettingsError::Invalid {
        name: "port",
        expected: "a number from 1 to 65535, or one for each host; percent-encode / and ? in a password",
    };
    let bad_address = || SettingsError::Invalid { name: "hostaddr", expected: "an IP address for each host" };
    if ports.len() > 1 && ports.len() != count {
        return Err(bad_port());
    }
    if !names.is_empty() && !addresses.is_empty() && names.len() != addresses.len() {
        return Err(bad_address());
    }
    let host = |at: usize| {
        let [name, address, port] = [names.get(at), addresses.get(at), ports.get(at).or(ports.first())]
            .map(|item| item.copied().filter(|item| !item.is_empty()));
        let name = name.or(address).unwrap_or(default_socket_dir());
        let target = address.unwrap_or(name);
        let is_local = target.starts_with('/')
            || target.eq_ignore_ascii_case("localhost")
            || target.parse().is_ok_and(|ip: IpAddr| ip.to_canonical().is_loopback());
        Ok(Host {
            name: name.to_owned(),
            address: address.map(IpAddr::from_str).transpose().map_err(|_| bad_address())?,
            port: port.unwrap_or("5432").parse().ok().filter(|port| *port > 0).ok_or_else(bad_port)?,
            ssl: Ssl::of(parameters, home, is_local)?,
        })
    };
    (0..count).map(host).collect()
}

fn schema(parameters: &Parameters) -> Result<String, SettingsError> {
    // As `-c name=value` or `--name=value`; the server ignores case, and reads a hyphen as an underscore.
    let options = parameters.get("options").map(|options| options.to_lowercase().replace('-', "_"));
    let path = options.as_ref().and_then(|options| options.rsplit_once("search_path=")).map(|(_, path)| path);
    let first = path.and_then(|path| path.split([',', ' ']).next());
    if first.is_some_and(|first| first != DEFAULT_SCHEMA) && !parameters.contains_key("schema") {
        return Err(SettingsError::SearchPath);
    }
    let schema = parameters.get("schema").map_or(DEFAULT_SCHEMA, String::as_str);
    if schema.is_empty() || schema.len() > MAX_NAME_BYTES || schema.starts_with("pg_") {
        let expected = "a name of 1 to 63 bytes that does not start with pg_";
        return Err(SettingsError::Invalid { name: "schema", expected });
    }
    Ok(schema.to_owned())
}

fn common(parameters: &Parameters) -> Result<Config, SettingsError> {
    // The value is only validated: a member always needs a server that accepts writes.
    choice(parameters, "target_session_attrs", "read-write, primary, any")?;
    choice(parameters, "gssencmode", "disable, prefer")?;
    choice(parameters, "sslnegotiation", "postgres")?;
    let positive = |name, default| positive(parameters, name, default);
    let name = parameters.get("application_name").or(parameters.get("fallback_application_name"));
    let mut config = Config::new();
    config
        .target_session_attrs(TargetSessionAttrs::ReadWrite)
        .application_name(name.map_or("oxetcd", String::as_str))
        .channel_binding(match choice(parameters, "channel_binding", "prefer, disable, require")? {
            "disable" => ChannelBinding::Disable,
            "require" => ChannelBinding::Require,
            _ => ChannelBinding::Prefer,
        })
        .keepalives(choice(parameters, "keepalives", "1, 0")? == "1")
        .tcp_user_timeout(Duration::from_millis(positive("tcp_user_timeout", 15_000)?.into()));
    config
        .keepalives_idle(Duration::from_secs(positive("keepalives_idle", 5)?.into()))
        .keepalives_interval(Duration::from_secs(positive("keepalives_interval", 2)?.into()))
        .keepalives_retries(positive("keepalives_count", 5)?);
    if let Some(user) = parameters.get("user") {
        config.user(user);
    }
    if let Some(database) = parameters.get("dbname") {
        config.dbname(database);
    }
    if let Some(options) = parameters.get("options") {
        config.options(options);
    }
    Ok(config)
}

/// A number for which zero selects the default.
fn positive(parameters: &Parameters, name: &'static str, default: u32) -> Result<u32, SettingsError> {
    match parameters.get(name).map_or(Ok(0), |text| text.parse()) {
        Ok(0) => Ok(default),
        Ok(number) => Ok(number),
        Err(_) => Err(SettingsError::Invalid { name, expected: "a non-negative integer" }),
    }
}

/// The value of a parameter among comma-separated `choices`, of which the first is the default.
fn choice(
    parameters: &Parameters,
    name: &'static str,
    choices: &'static str,
) -> Result<&'static str, SettingsError> {
    let chosen = choices.split(", ").find(|choice| parameters.get(name).is_none_or(|value| value == choice));
    chosen.ok_or(SettingsError::Invalid { name, expected: choices })
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.name.contains(':') {
            true => write!(f, "[{}]:{}", self.name, self.port),
            false => write!(f, "{}:{}", self.name, self.port),
        }
    }
}

impl fmt::Display for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hosts: Vec<String> = self.hosts.iter().map(Host::to_string).collect();
        let database = self.common.get_dbname().unwrap_or_default();
        write!(f, "postgres://{}@{}/{database}?schema={}", self.login, hosts.join(","), self.schema)
    }
}

impl fmt::Debug for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Settings").field(&self.to_string()).finish()
    }
}
