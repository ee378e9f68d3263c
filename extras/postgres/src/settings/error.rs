//! Errors in a database URL and the files that it names.

use oxetcd_tls::TlsError;
use std::{io, path::PathBuf};

/// Why the connection settings are invalid. No message has a password, or a part of one.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[allow(missing_docs, reason = "the messages explain the variants and their fields")]
pub enum SettingsError {
    #[error("the database URL must start with postgres:// or postgresql://")]
    Scheme,
    #[error(
        "the database URL has an unsupported parameter or an unescaped delimiter: in a password, write / ? @ & % as \
         %2F %3F %40 %26 %25"
    )]
    Unescaped,
    #[error("the database URL has invalid percent-encoding in its {0}: write % as %25")]
    PercentEncoding(&'static str),
    #[error(
        "the database URL has the unsupported or valueless parameter {0:?}{hint}",
        hint = if .0.contains("chema") || .0 == "search_path" { "; use schema=NAME" } else { "" }
    )]
    UnknownParameter(String),
    #[error("invalid {name} in the database URL or the PG* variables: expected {expected}")]
    Invalid { name: &'static str, expected: &'static str },
    #[error(
        "the environment variable {0} is not supported, and ignoring it would be unsafe; replace it by parameters of the URL, such as sslmode or sslcrl"
    )]
    UnsupportedVariable(&'static str),
    #[error("the database URL has a password, and a password file is set too; remove one of them")]
    TwoPasswords,
    #[error(
        "cannot read the database password file {}: {source}",
        oxetcd_gotext::os::shown_password_file(path)
    )]
    ReadPassword { path: PathBuf, source: io::Error },
    #[error("the database password file {} must hold the password as one line of text", path.display())]
    MalformedPassword { path: PathBuf },
    #[error("sslmode=verify-ca needs the CA's certificate: set sslrootcert=FILE")]
    NoRootCertificate,
    #[error("invalid TLS files for the database: {0}")]
    Tls(#[from] TlsError),
    #[error(
        "search_path in the database URL's options or in PGOPTIONS does not select the cluster: add schema=NAME to the \
         URL, or schema=oxetcd for a cluster that was created without one"
    )]
    SearchPath,
}
