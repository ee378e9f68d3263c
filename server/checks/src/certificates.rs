//! Checks the dates of the member's own certificates. Other members and clients reject an expired one, but do
//! not say why.

use jiff::Timestamp;
use oxetcd_config::{Config, Url};
use oxetcd_metrics::Metrics;
use oxetcd_tls::validity::{Lapse, NOTICE_S, issuer, lapse};
use oxetcd_tls::{Expiry, TlsOptions};
use std::{
    collections::BTreeMap,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

/// How often a running member checks the dates, and looks for replaced files.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// How often an unchanged warning is logged again.
const REPEAT_INTERVAL: Duration = Duration::from_secs(86_400);

/// The warnings about certificates that have expired, soon will, or are not valid yet.
pub fn warnings(config: &Config) -> Vec<String> {
    let now_s = Timestamp::now().as_second();
    let files = sides(config).into_iter().flat_map(|side| side.read());
    files.filter_map(|file| file.warning(now_s)).collect()
}

/// Logs the [`warnings`] of a running member, and exports the dates.
pub struct Monitor {
    sides: Vec<Side>,
    /// The versions of the files when they were last parsed.
    versions: Vec<FileVersion>,
    files: Vec<CertificateFile>,
    /// When each current warning was last logged.
    logged: BTreeMap<String, Instant>,
}

impl Monitor {
    /// Runs the first check, so that its warnings precede any failure to reach the peers.
    pub fn new(config: &Config) -> Self {
        let mut monitor = Monitor {
            sides: sides(config),
            versions: Vec::new(),
            files: Vec::new(),
            logged: BTreeMap::new(),
        };
        monitor.check();
        monitor
    }

    /// Keeps checking until it is dropped. Returns at once if the member has no certificates.
    pub async fn run(mut self, metrics: Arc<Metrics>) {
        while !self.sides.is_empty() {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let checking = tokio::task::spawn_blocking(move || {
                self.check();
                self
            });
            let Ok(checked) = checking.await else { return };
            self = checked;
            self.export(&metrics);
        }
    }

    fn check(&mut self) {
        let versions: Vec<_> = self.sides.iter().flat_map(Side::versions).collect();
        if versions != self.versions {
            self.versions = versions;
            self.files = self.sides.iter().flat_map(Side::read).collect();
        }
        let now_s = Timestamp::now().as_second();
        let current: Vec<_> = self.files.iter().filter_map(|file| file.warning(now_s)).collect();
        self.logged.retain(|warning, at| current.contains(warning) && at.elapsed() < REPEAT_INTERVAL);
        for warning in current {
            self.logged.entry(warning).or_insert_with_key(|warning| {
                tracing::warn!("{warning}");
                Instant::now()
            });
        }
    }

    /// Sets the metrics to the dates of the last check.
    pub fn export(&self, metrics: &Metrics) {
        for file in &self.files {
            metrics.queues.set_certificate_expiry(&file.flag, file.certificate.not_after_s);
        }
    }
}

/// The TLS settings for either clients or peers.
struct Side {
    /// The prefix of this side's flag names.
    prefix: &'static str,
    options: TlsOptions,
}

/// The sides whose certificate files are in use. The certificates of auto TLS are left out: peers do not
/// verify them.
fn sides(config: &Config) -> Vec<Side> {
    let listen = &config.listen;
    let mut sides = vec![Side { prefix: "peer-", options: config.security.peer.options.clone() }];
    if listen.client.iter().chain(&listen.client_http).chain(&listen.metrics).any(Url::is_tls) {
        sides.push(Side { prefix: "", options: config.security.client.options.clone() });
    }
    sides.retain(|side| !side.options.is_empty());
    sides
}

/// The inode, length and change time of a file, if it exists.
type FileVersion = Option<(u64, u64, i64, i64)>;

impl Side {
    fn versions(&self) -> [FileVersion; 3] {
        let TlsOptions { cert_file, client_cert_file, trusted_ca_file, .. } = &self.options;
        [cert_file, client_cert_file, trusted_ca_file].map(|path| {
            let file = path.as_ref()?.metadata().ok()?;
            Some((file.ino(), file.len(), file.ctime(), file.ctime_nsec()))
        })
    }

    fn read(&self) -> Vec<CertificateFile> {
        let TlsOptions { cert_file, client_cert_file, trusted_ca_file, .. } = &self.options;
        let chain = read(cert_file.as_deref());
        let bundle = read(trusted_ca_file.as_deref());
        // The CA of the other side's certificates need not have issued this side's.
        let last_to_expire = || bundle.iter().max_by_key(|authority| authority.not_after_s);
        let authority = issuer(&bundle, &chain).or_else(last_to_expire).cloned();
        let first_to_expire = |chain: Vec<Expiry>| chain.into_iter().min_by_key(|link| link.not_after_s);
        let found = [
            ("cert-file", cert_file, first_to_expire(chain)),
            ("client-cert-file", client_cert_file, first_to_expire(read(client_cert_file.as_deref()))),
            ("trusted-ca-file", trusted_ca_file, authority),
        ];
        let files = found.into_iter().filter_map(|(flag, path, certificate)| {
            let flag = format!("{}{flag}", self.prefix);
            Some(CertificateFile { flag, path: path.clone()?, certificate: certificate? })
        });
        files.collect()
    }
}

/// The certificates in a file. The TLS loader reports unusable files. A pipe is left to it, since that can be
/// read only once.
fn read(path: Option<&Path>) -> Vec<Expiry> {
    path.filter(|path| path.is_file()).and_then(|path| Expiry::of_file(path).ok()).unwrap_or_default()
}

/// A file, and the certificate in it that limits its validity.
struct CertificateFile {
    flag: String,
    path: PathBuf,
    certificate: Expiry,
}

impl CertificateFile {
    fn warning(&self, now_s: i64) -> Option<String> {
        let Expiry { common_name, not_before_s, not_after_s, .. } = &self.certificate;
        let problem = match lapse(*not_before_s..=*not_after_s, now_s, NOTICE_S)? {
            Lapse::Expired(end) => format!("expired at {end}, so new connections fail; renew it"),
            Lapse::NotYetValid(start) => format!("is not valid before {start}; check this machine's clock"),
            Lapse::ExpiresSoon(end) => format!("expires soon, at {end}; renew it"),
        };
        Some(format!("the certificate CN={common_name} in --{} {} {problem}", self.flag, self.path.display()))
    }
}
