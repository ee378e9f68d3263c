//! The syntax of libpq's URLs: `postgresql://user:password@host:port,host:port/database?name=value`.

use super::SettingsError;
use percent_encoding::percent_decode_str;
use std::collections::BTreeMap;

/// Connection parameters by libpq's names.
pub(super) type Parameters = BTreeMap<&'static str, String>;

/// The supported parameters, and the environment variables that supply their defaults.
pub(super) const PARAMETERS: &[(&str, &str)] = &[
    ("application_name", "PGAPPNAME"),
    ("channel_binding", "PGCHANNELBINDING"),
    ("client_encoding", ""),
    ("connect_timeout", "PGCONNECT_TIMEOUT"),
    ("dbname", "PGDATABASE"),
    ("fallback_application_name", ""),
    ("gssencmode", "PGGSSENCMODE"),
    ("host", "PGHOST"),
    ("hostaddr", "PGHOSTADDR"),
    ("keepalives", ""),
    ("keepalives_count", ""),
    ("keepalives_idle", ""),
    ("keepalives_interval", ""),
    ("load_balance_hosts", ""),
    ("options", "PGOPTIONS"),
    ("passfile", "PGPASSFILE"),
    ("password", "PGPASSWORD"),
    ("port", "PGPORT"),
    ("schema", ""),
    ("ssl_min_protocol_version", "PGSSLMINPROTOCOLVERSION"),
    ("sslcert", "PGSSLCERT"),
    ("sslcrl", "PGSSLCRL"),
    ("sslkey", "PGSSLKEY"),
    ("sslmode", "PGSSLMODE"),
    ("sslnegotiation", "PGSSLNEGOTIATION"),
    ("sslrootcert", "PGSSLROOTCERT"),
    ("target_session_attrs", "PGTARGETSESSIONATTRS"),
    ("tcp_user_timeout", ""),
    ("user", "PGUSER"),
];

/// libpq's other variables that restrict or redirect a connection, each with the value that does not.
pub(super) const UNSUPPORTED_VARIABLES: &[(&str, &str)] = &[
    ("PGMINPROTOCOLVERSION", "3.0"),
    ("PGREQUIREAUTH", ""),
    ("PGREQUIREPEER", ""),
    ("PGREQUIRESSL", "0"),
    ("PGSERVICE", ""),
    ("PGSSLCERTMODE", "allow"),
    ("PGSSLCRLDIR", ""),
    ("PGSSLMAXPROTOCOLVERSION", "TLSv1.3"),
    ("PGSSLSNI", "1"),
];

/// Splits a URL into its non-empty parameters.
///
/// Errors quote nothing that could be part of a password with unescaped delimiters.
pub(super) fn parse(url: &str) -> Result<Parameters, SettingsError> {
    let url = url.trim();
    let rest = url.strip_prefix("postgres://").or_else(|| url.strip_prefix("postgresql://"));
    let rest = rest.ok_or(SettingsError::Scheme)?;
    let (authority, rest) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
    let (path, query) = rest.split_once('?').unwrap_or((rest, ""));
    let (credentials, hosts) = authority.rsplit_once('@').unwrap_or(("", authority));
    let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
    if path.contains('@') {
        return Err(SettingsError::Unescaped);
    }
    let (hosts, ports): (Vec<_>, Vec<_>) = hosts.split(',').map(host_and_port).unzip();
    let mut parameters = Parameters::new();
    for (name, value) in [
        ("user", user),
        ("password", password),
        ("host", &hosts.join(",")),
        ("port", &ports.join(",")),
        ("dbname", path.strip_prefix('/').unwrap_or(path)),
    ] {
        parameters.insert(name, decode(name, value)?);
    }
    let mut follows_password = false;
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        let known = pair.split_once('=').and_then(|(name, value)| {
            PARAMETERS.iter().find(|(known, _)| *known == name).map(|(name, _)| (*name, value))
        });
        match known {
            Some((name, value)) => {
                follows_password |= name == "password";
                parameters.insert(name, decode(name, value)?);
            }
            None if pair == "ssl=true" => drop(parameters.insert("sslmode", "require".to_owned())),
            None if follows_password || query.contains('@') => return Err(SettingsError::Unescaped),
            None => {
                let name = pair.split_once('=').map_or(pair, |(name, _)| name);
                return Err(SettingsError::UnknownParameter(name.to_owned()));
            }
        }
    }
    parameters.retain(|name, value| match *name {
        // An empty schema, as from an unset shell variable, must not select the default cluster.
        "schema" => true,
        "port" => value.bytes().any(|byte| byte != b','),
        _ => !value.is_empty(),
    });
    Ok(parameters)
}

fn host_and_port(text: &str) -> (&str, &str) {
    match text.strip_prefix('[').and_then(|text| text.split_once(']')) {
        Some((address, port)) => (address, port.strip_prefix(':').unwrap_or(port)),
        None => text.split_once(':').unwrap_or((text, "")),
    }
}

fn decode(name: &'static str, text: &str) -> Result<String, SettingsError> {
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    let decoded = percent_decode_str(text).decode_utf8().ok();
    let decoded = decoded.filter(|decoded| text.split('%').skip(1).all(is_escape) && !decoded.contains('\0'));
    decoded.map(Into::into).ok_or(SettingsError::PercentEncoding(name))
}
