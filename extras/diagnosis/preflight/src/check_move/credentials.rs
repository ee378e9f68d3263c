//! Chooses among the member's own files those with which `--pid` connects to it.

use super::{
    certificates::{client_fault, is_trusted},
    options::Options,
    report::Report,
};
use oxetcd_config::{Config, SecurityConfig, Url};
use oxetcd_diagnosis::Severity;
use std::path::PathBuf;

/// Fills in the TLS files that were not given, and reports which are used.
pub(super) async fn complete(config: &Config, options: &mut Options, report: &mut Report) {
    if !config.listen.client.iter().any(Url::is_tls) {
        return;
    }
    if options.file("cacert").is_none()
        && let Some(ca) = trusted_ca(&config.security).await
    {
        options.set_file("cacert", &ca);
    }
    if config.security.client.options.asks_callers()
        && options.file("cert").or(options.file("key")).is_none()
        && let Some((cert, key)) = accepted_pair(&config.security).await
    {
        options.set_file("cert", &cert);
        options.set_file("key", &key);
    }
    let named =
        |flag, absent: &str| options.file(flag).map_or(absent.to_owned(), |path| path.display().to_string());
    let cert = named("cert", "no certificate");
    let ca = named("cacert", "the system's CAs");
    report.findings.add(Severity::Ok, "credentials", format!("the dry run presents {cert}, and trusts {ca}"));
}

/// `None` stands for the system's CAs. The last resort, the member's certificate itself, may not cover the
/// other members.
async fn trusted_ca(security: &SecurityConfig) -> Option<PathBuf> {
    let client = &security.client.options;
    let peer = &security.peer.options;
    let files = client.trusted_ca_file.iter().chain(&peer.trusted_ca_file).cloned();
    for ca in files.map(Some).chain([None]) {
        if is_trusted(client, ca.clone()).await {
            return ca;
        }
    }
    client.cert_file.clone()
}

/// The first certificate and key that the client listener accepts. A server's need not be valid for a client.
async fn accepted_pair(security: &SecurityConfig) -> Option<(PathBuf, PathBuf)> {
    let client = &security.client.options;
    let peer = &security.peer.options;
    for side in [client, peer] {
        for (cert, key) in
            [(&side.client_cert_file, &side.client_key_file), (&side.cert_file, &side.key_file)]
        {
            if let Some(pair) = cert.clone().zip(key.clone())
                && client_fault(client, &pair).await.is_none()
            {
                return Some(pair);
            }
        }
    }
    None
}
