//! Generated self-signed certificates, which provide encryption but no authentication.

use crate::TlsError;
use rcgen::{
    CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, KeyPair, KeyUsagePurpose,
};
use std::{
    fs, io,
    path::{Path, PathBuf},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);

/// The paths of `cert.pem` and `key.pem` in `dir`. If either is missing or empty, both are generated for
/// `hosts`, valid for `years`. Files that are unusable in another way are kept: an operator may have put them
/// there.
///
/// # Errors
/// When the directory is not writable, or a host name is invalid.
pub fn self_signed(dir: &Path, hosts: &[String], years: u64) -> Result<(PathBuf, PathBuf), TlsError> {
    let cert_path = dir.join("cert.pem");
    let key_path = dir.join("key.pem");
    if let Some(path) = [&cert_path, &key_path].into_iter().find(|path| is_blank(path)) {
        tracing::warn!(path = %path.display(), "a generated TLS file is empty; generating a new key and certificate");
    } else if cert_path.exists() && key_path.exists() {
        return Ok((cert_path, key_path));
    }
    let failed = |path: &Path, error: io::Error| TlsError::Read { path: path.to_owned(), error };
    let made = |error: rcgen::Error| TlsError::Settings(format!("cannot generate cert: {error}"));
    oxetcd_fs::make_dir(dir).map_err(|error| failed(dir, error))?;
    let mut params = CertificateParams::new(hosts.to_vec()).map_err(made)?;
    let mut name = DistinguishedName::new();
    name.push(DnType::OrganizationName, "etcd");
    params.distinguished_name = name;
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let epoch = rcgen::date_time_ymd(1970, 1, 1);
    params.not_before = epoch + now;
    params.not_after = epoch + now + YEAR * u32::try_from(years.clamp(1, 1000)).unwrap_or(1);
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature, KeyUsagePurpose::KeyEncipherment];
    params.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    let key = KeyPair::generate().map_err(made)?;
    let cert = params.self_signed(&key).map_err(made)?;
    tracing::warn!(years, "automatically generate certificates");
    // The certificate is removed first and written last, so that a crash cannot leave it beside another key.
    if fs::remove_file(&cert_path).is_ok() {
        oxetcd_fs::sync_dir(dir).map_err(|error| failed(dir, error))?;
    }
    oxetcd_fs::replace(&key_path, key.serialize_pem().as_bytes(), 0o600)
        .map_err(|error| failed(&key_path, error))?;
    tracing::info!(path = %key_path.display(), "created key file");
    oxetcd_fs::replace(&cert_path, cert.pem().as_bytes(), 0o644)
        .map_err(|error| failed(&cert_path, error))?;
    tracing::info!(path = %cert_path.display(), "created cert file");
    Ok((cert_path, key_path))
}

/// Whether the file holds nothing but white space and zero bytes, as after a full disk or a power cut.
fn is_blank(path: &Path) -> bool {
    oxetcd_gotext::input::Limit::Certificates
        .read_file(path)
        .is_ok_and(|bytes| bytes.iter().all(|byte| *byte == 0 || byte.is_ascii_whitespace()))
}
