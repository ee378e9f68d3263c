//! Verifies the member's own certificates and the dry run's, by handshakes with itself in memory.
//!
//! Connections outlive their certificates, so a healthy member may be unable to connect again after a
//! restart. Peers are assumed to have this member's TLS settings.

use super::{options::Options, report::Report};
use oxetcd_config::{Config, Url};
use oxetcd_diagnosis::Severity;
use oxetcd_tls::{ClientTls, NameCheck, Protocol, Rejection, ServerTls, TlsOptions};
use std::path::PathBuf;

const PIPE_BYTES: usize = 1 << 20;
const STEP: &str =
    "Renew the certificate or its CA before any restart, unless the other side is known to accept it.";

/// The side of a handshake that presents the certificate.
#[derive(Clone, Copy)]
enum Role {
    Server,
    Client,
}

/// Adds a finding for each certificate that would be rejected. The members are those of `report`'s takeover.
pub(super) async fn examine(config: &Config, options: &Options, report: &mut Report) {
    let listen = &config.listen;
    let peer = &config.security.peer.options;
    let has_peers = report.served.as_ref().map(|served| served.members.len() > 1);
    let uses_tls = listen.peer.iter().any(Url::is_tls);
    for (role, is_verified) in
        [(Role::Server, !peer.insecure_skip_verify), (Role::Client, peer.asks_callers())]
    {
        if uses_tls
            && is_verified
            && let Some(fault) = fault(peer, role).await
        {
            let kind = match has_peers {
                Some(false) => Severity::Ok,
                Some(true)
                    if matches!(fault.rejection, Some(Rejection::Expired | Rejection::Unsupported)) =>
                {
                    Severity::Critical
                }
                _ => Severity::Warning,
            };
            report
                .findings
                .add(kind, "certificates", format!("peers with these settings would reject {fault}"))
                .step(STEP);
        }
    }
    // The trusted CA is that of the clients' certificates, and need not have issued the listener's.
    if listen.client.iter().chain(&listen.client_http).any(Url::is_tls)
        && let Some(fault) = fault(&config.security.client.options, Role::Server).await
        && fault.rejection != Some(Rejection::UnknownAuthority)
    {
        report
            .findings
            .add(Severity::Warning, "certificates", format!("clients may reject {fault}"))
            .step(STEP);
    }
    if listen.client.iter().any(Url::is_tls)
        && let Some(pair) = options.file("cert").zip(options.file("key"))
        && let Some(fault) = client_fault(&config.security.client.options, &pair).await
    {
        report
            .findings
            .add(Severity::Warning, "certificates", format!("oxetcd would reject {fault}"))
            .step("Replace this certificate, and those of other clients that were issued in the same way.");
    }
}

/// Why a `listener` with these settings rejects a client with this certificate and key.
pub(super) async fn client_fault(listener: &TlsOptions, (cert, key): &(PathBuf, PathBuf)) -> Option<Fault> {
    let client = TlsOptions {
        cert_file: Some(cert.clone()),
        key_file: Some(key.clone()),
        insecure_skip_verify: true,
        ..TlsOptions::default()
    };
    handshake(listener.clone(), client, Role::Client).await
}

/// Whether `ca`, or else the system's CAs, vouch for the certificate of this `listener`.
pub(super) async fn is_trusted(listener: &TlsOptions, ca: Option<PathBuf>) -> bool {
    let options = TlsOptions { trusted_ca_file: ca, ..listener.clone() };
    fault(&options, Role::Server)
        .await
        .is_none_or(|fault| fault.rejection != Some(Rejection::UnknownAuthority))
}

/// The file that `options` present in `role`, and why their own CA rejects it. `None` also with auto TLS,
/// which nobody verifies, and for unusable files, which the check of the settings reports.
async fn fault(options: &TlsOptions, role: Role) -> Option<Fault> {
    let (cert_file, key_file) = match role {
        Role::Client if options.client_cert_file.is_some() => {
            (&options.client_cert_file, &options.client_key_file)
        }
        _ => (&options.cert_file, &options.key_file),
    };
    options.cert_file.as_ref()?;
    let pair =
        TlsOptions { cert_file: cert_file.clone(), key_file: key_file.clone(), ..TlsOptions::default() };
    let presenter = TlsOptions { insecure_skip_verify: true, ..pair.clone() };
    let verifier =
        TlsOptions { trusted_ca_file: options.trusted_ca_file.clone(), client_cert_auth: true, ..pair };
    let (server, client) = match role {
        Role::Server => (presenter, verifier),
        Role::Client => (verifier, presenter),
    };
    handshake(server, client, role).await
}

/// The certificate of the side in `role`, and why the other side rejects it.
async fn handshake(server: TlsOptions, client: TlsOptions, role: Role) -> Option<Fault> {
    let presenter = match role {
        Role::Server => &server,
        Role::Client => &client,
    };
    let file = presenter.cert_file.as_ref()?.display().to_string();
    let server = ServerTls::new(server).ok()?;
    let client = ClientTls::new(client, Protocol::Http1).ok()?.with_name_check(NameCheck::Skip);
    let (near, far) = tokio::io::duplex(PIPE_BYTES);
    let (accepted, connected) = tokio::join!(server.accept(near, None), client.connect(far, "member"));
    let (side, rejection, error) = match role {
        Role::Server => connected.err().map(|error| ("server", Rejection::of(&error), error.to_string()))?,
        Role::Client => accepted.err().map(|refused| ("client", refused.rejection, refused.error))?,
    };
    Some(Fault { message: format!("the {side} certificate {file}: {error}"), rejection })
}

/// A certificate, and why it is rejected.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub(super) struct Fault {
    message: String,
    rejection: Option<Rejection>,
}
