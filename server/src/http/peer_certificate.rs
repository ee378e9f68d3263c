//! Keeps users out of the peer port, where no permission is checked. One CA often signs the certificates of
//! both users and members.

use super::Text;
use http::{Request, StatusCode};
use oxetcd_config::{Config, parse_urls};
use oxetcd_node::Node;
use oxetcd_tls::{Identity, certificate_name};
use std::{path::PathBuf, sync::Arc};

/// Tells the certificates of users from those of members.
pub(crate) struct PeerCertificates {
    /// Whether the handshake admits only names that the operator has listed.
    has_allowed_names: bool,
    own_files: Vec<PathBuf>,
}

impl PeerCertificates {
    pub(crate) fn of(config: &Config) -> Self {
        let tls = &config.security.peer.options;
        PeerCertificates {
            has_allowed_names: !tls.allowed_cns.is_empty() || !tls.allowed_hostnames.is_empty(),
            own_files: tls.client_cert_file.iter().chain(&tls.cert_file).cloned().collect(),
        }
    }

    /// The response to a request whose certificate names a user without the root role. Adding a user must
    /// never cut off a member, so a certificate that may be a member's is admitted.
    pub(super) fn refusal<B>(&self, member: &Node, request: &Request<B>) -> Option<Text> {
        let certificate = request.extensions().get::<Arc<Identity>>()?.certificate.as_ref()?;
        let name = certificate.common_name()?;
        if self.has_allowed_names || !member.users().is_restricted(name) {
            return None;
        }
        let is_a_members = member.cluster().members().iter().any(|member| {
            let mut urls = member.peer_urls.iter().flat_map(|url| parse_urls(url)).flatten();
            member.name == name || urls.any(|url| certificate.names_host(url.host()))
        });
        // The files are read each time, because they can be replaced. Few requests get this far.
        let is_own = |file: &PathBuf| certificate_name(file).is_ok_and(|own| own.as_deref() == Some(name));
        if is_a_members || self.own_files.iter().any(is_own) {
            return None;
        }
        let text =
            format!("the certificate of the user {name:?} is not a peer's; see --peer-cert-allowed-cn");
        tracing::warn!("rejected a request on the peer port: {text}");
        Some(Text::error(StatusCode::FORBIDDEN, text))
    }
}
