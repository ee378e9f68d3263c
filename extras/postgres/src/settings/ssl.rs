//! libpq's `sslmode` and certificate parameters.

use super::{SettingsError, choice, url::Parameters};
use oxetcd_tls::{ClientTls, NameCheck, Protocol, TlsOptions, TlsVersion};
use std::{
    path::{Path, PathBuf},
    sync::Arc,
};
use tokio_postgres::config::SslMode;

/// How connections are encrypted.
#[derive(Clone, Debug)]
pub(crate) struct Ssl {
    /// The modes to try in turn, until the server accepts one.
    pub(crate) modes: &'static [SslMode],
    /// `None` with `sslmode=disable`.
    pub(crate) client: Option<Arc<ClientTls>>,
}

impl Ssl {
    /// Loads the certificates. Their default directory is `.postgresql` in `home`. A server that
    /// `is_local` is reached through a socket or the loopback device.
    pub(super) fn of(
        parameters: &Parameters,
        home: Option<&Path>,
        is_local: bool,
    ) -> Result<Ssl, SettingsError> {
        let file = |name: &str, default: &str| {
            let default = || Some(home?.join(".postgresql").join(default)).filter(|path| path.exists());
            parameters.get(name).map(PathBuf::from).or_else(default)
        };
        let uses_system_roots = parameters.get("sslrootcert").is_some_and(|root| root == "system");
        let mode = match uses_system_roots {
            // Anybody can get a certificate from a public CA, so the name must be checked.
            true => choice(parameters, "sslmode", "verify-full")?,
            // libpq's default would give the password and all keys to whoever answers.
            false if !is_local && !parameters.contains_key("sslmode") => "verify-full",
            false => {
                choice(parameters, "sslmode", "prefer, disable, allow, require, verify-ca, verify-full")?
            }
        };
        let modes: &[SslMode] = match mode {
            "disable" => return Ok(Ssl { modes: &[SslMode::Disable], client: None }),
            "allow" => &[SslMode::Disable, SslMode::Require],
            "prefer" => &[SslMode::Prefer, SslMode::Disable],
            _ => &[SslMode::Require],
        };
        let root = file("sslrootcert", "root.crt").filter(|_| !uses_system_roots);
        if mode == "verify-ca" && root.is_none() {
            return Err(SettingsError::NoRootCertificate);
        }
        let cert_file = file("sslcert", "postgresql.crt");
        let min_version = choice(parameters, "ssl_min_protocol_version", "TLSv1.2, TLSv1.3")?;
        let options = TlsOptions {
            key_file: file("sslkey", "postgresql.key")
                .filter(|_| cert_file.is_some() || parameters.contains_key("sslkey")),
            cert_file,
            // As in libpq, a root certificate enables verification in every mode.
            insecure_skip_verify: root.is_none() && mode != "verify-full",
            trusted_ca_file: root,
            crl_file: file("sslcrl", "root.crl"),
            min_version: if min_version == "TLSv1.3" { TlsVersion::V13 } else { TlsVersion::V12 },
            ..TlsOptions::default()
        };
        let names = if mode == "verify-full" { NameCheck::AltNamesOrCommonName } else { NameCheck::Skip };
        let client = ClientTls::new(options, Protocol::Http1)?.with_name_check(names);
        Ok(Ssl { modes, client: Some(Arc::new(client)) })
    }
}
