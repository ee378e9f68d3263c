//! Keeps clients out of the peer port, where no permission is checked.
//!
//! One CA often signs the certificates of both clients and members, and nothing in a certificate says whose it
//! is. Refusing a member would cost the quorum, and this member's list of members may be outdated. So while
//! authentication is enabled, a certificate is refused only if there is evidence against it:
//!
//! * It names a user without the root role.
//! * It is a *client-only* certificate, which no server could present, whereas this member's own names its host and
//!   is of another kind. That covers deleted users, and clients whose certificates name no user.
//!
//! Members replace their certificates one at a time, so one of them may have a client-only certificate while
//! the others do not. That member is recognized by its address.

use super::Text;
use http::{Request, StatusCode};
use oxetcd_config::{Config, Url, parse_urls};
use oxetcd_machine::{Member, MemberId};
use oxetcd_node::{Node, RestoreAgreement};
use oxetcd_tls::{ClientCertificate, Identity};
use oxetcd_transport::server::Remote;
use std::{
    collections::HashMap,
    net::IpAddr,
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

/// The header in which raft's requests name their sender, as a hexadecimal member id.
const SENDER: &str = "x-server-from";
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// Tells the certificates of clients from those of members.
pub(crate) struct PeerCertificates {
    /// Whether the handshake admits only names that the operator has listed.
    has_allowed_names: bool,
    /// This member's certificates. It presents the first to its peers.
    own_files: Vec<PathBuf>,
    /// The client-only certificate with which each member was last admitted. Many requests of a member do not
    /// name their sender.
    recognized: Mutex<HashMap<MemberId, ClientCertificate>>,
}

/// The members and users that a process knows.
pub(super) trait Roster {
    fn member_id(&self) -> MemberId;
    fn members(&self) -> Vec<Member>;
    /// Whether authentication is enabled, and `name` is a user without the root role.
    fn is_restricted(&self, name: &str) -> bool;
    /// Whether authentication is disabled, or `name` is a user with the root role.
    fn is_unrestricted(&self, name: &str) -> bool;
}

impl Roster for Node {
    fn member_id(&self) -> MemberId {
        Node::member_id(self)
    }

    fn members(&self) -> Vec<Member> {
        self.cluster().members()
    }

    fn is_restricted(&self, name: &str) -> bool {
        self.users().is_restricted(name)
    }

    fn is_unrestricted(&self, name: &str) -> bool {
        self.users().is_unrestricted(name)
    }
}

/// A restored member takes votes before it runs.
impl Roster for RestoreAgreement {
    fn member_id(&self) -> MemberId {
        RestoreAgreement::member_id(self)
    }

    fn members(&self) -> Vec<Member> {
        RestoreAgreement::members(self).to_vec()
    }

    fn is_restricted(&self, name: &str) -> bool {
        RestoreAgreement::is_restricted(self, name)
    }

    fn is_unrestricted(&self, name: &str) -> bool {
        RestoreAgreement::is_unrestricted(self, name)
    }
}

/// What the certificate of a request means for it.
pub(super) enum Verdict {
    Admitted,
    Refused(Text),
    /// [`PeerCertificates::refusal_by_address`] decides, which may have to look up host names.
    DependsOnAddress(Claim),
}

/// A client-only certificate, and the members whose it may be.
pub(super) struct Claim {
    certificate: ClientCertificate,
    /// The id of the member that the request names as its sender.
    sender: Option<MemberId>,
    urls: Vec<Url>,
}

impl PeerCertificates {
    pub(crate) fn of(config: &Config) -> Self {
        let tls = &config.security.peer.options;
        PeerCertificates {
            has_allowed_names: !tls.allowed_cns.is_empty() || !tls.allowed_hostnames.is_empty(),
            own_files: tls.client_cert_file.iter().chain(&tls.cert_file).cloned().collect(),
            recognized: Mutex::default(),
        }
    }

    pub(super) fn judge<B>(&self, roster: &dyn Roster, request: &Request<B>) -> Verdict {
        let identity = request.extensions().get::<Arc<Identity>>();
        let Some(certificate) = identity.and_then(|identity| identity.certificate.as_ref()) else {
            return Verdict::Admitted;
        };
        let name = certificate.common_name().unwrap_or_default();
        if self.has_allowed_names || roster.is_unrestricted(name) {
            return Verdict::Admitted;
        }
        let is_user = roster.is_restricted(name);
        if !is_user && (!certificate.is_client_only() || self.is_recognized(certificate)) {
            return Verdict::Admitted;
        }

        let members = roster.members();
        let names_a_members_host = |certificate: &ClientCertificate| {
            let mut urls = members.iter().flat_map(|member| parsed(&member.peer_urls));
            urls.any(|url| certificate.names_host(url.host()))
        };
        let sender = sender_of(request).and_then(|id| members.iter().find(|member| member.id == id));
        let sender = sender.filter(|sender| sender.id != roster.member_id());
        let admit = || {
            self.remember(sender.map(|sender| sender.id), certificate);
            Verdict::Admitted
        };
        // The files are read each time, because they can be replaced. Few requests get this far.
        let own: Vec<_> =
            self.own_files.iter().flat_map(|file| ClientCertificate::read(file.as_path())).collect();
        let has_a_members_name = !name.is_empty()
            && (members.iter().any(|member| member.name == name)
                || own.iter().any(|own| own.common_name() == Some(name)));
        if has_a_members_name || names_a_members_host(certificate) {
            return admit();
        }
        if is_user {
            return Verdict::Refused(refusal(certificate));
        }
        // If this member's own certificate is such a one, the other members' probably are too.
        let resembles = |own: &ClientCertificate| {
            if names_a_members_host(own) {
                // It may name the host of a member that was added or moved while this one was down.
                own.is_client_only() && certificate.names_any_host()
            } else {
                !name.is_empty() || own.common_name().is_none()
            }
        };
        if own.first().is_none_or(resembles) {
            return admit();
        }

        let urls = match sender {
            Some(sender) => parsed(&sender.peer_urls).collect(),
            // A new member asks for the member list before it knows its id. It has no name until it has joined.
            None => {
                let joining = members.iter().filter(|member| member.name.is_empty());
                joining.flat_map(|member| parsed(&member.peer_urls)).collect()
            }
        };
        let sender = sender.map(|sender| sender.id);
        Verdict::DependsOnAddress(Claim { certificate: certificate.clone(), sender, urls })
    }

    /// The response to a request from `remote`, unless that is an address of a member in `claim`.
    pub(super) async fn refusal_by_address(&self, claim: Claim, remote: Remote) -> Option<Text> {
        for url in &claim.urls {
            if is_address_of(url, remote).await {
                self.remember(claim.sender, &claim.certificate);
                return None;
            }
        }
        Some(refusal(&claim.certificate))
    }

    fn remember(&self, sender: Option<MemberId>, certificate: &ClientCertificate) {
        if let Some(id) = sender {
            self.recognized.lock().unwrap_or_else(PoisonError::into_inner).insert(id, certificate.clone());
        }
    }

    fn is_recognized(&self, certificate: &ClientCertificate) -> bool {
        self.recognized
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .values()
            .any(|known| known == certificate)
    }
}

fn parsed(urls: &[String]) -> impl Iterator<Item = Url> + '_ {
    urls.iter().flat_map(|url| parse_urls(url)).flatten()
}

fn sender_of<B>(request: &Request<B>) -> Option<MemberId> {
    MemberId::from_hex(request.headers().get(SENDER)?.to_str().ok()?)
}

/// Whether `remote` is the host of `url`. All loopback addresses are one host.
async fn is_address_of(url: &Url, remote: Remote) -> bool {
    let Remote::Tcp(remote) = remote else { return url.is_unix() };
    if url.is_unix() {
        return false;
    }
    let remote = remote.ip().to_canonical();
    let is_remote = |address: IpAddr| address == remote || address.is_loopback() && remote.is_loopback();
    match tokio::time::timeout(LOOKUP_TIMEOUT, oxetcd_dns::resolve(url.host())).await {
        Ok(Ok(addresses)) => addresses.iter().map(IpAddr::to_canonical).any(is_remote),
        _ => false,
    }
}

fn refusal(certificate: &ClientCertificate) -> Text {
    let owner = certificate.common_name().map_or("without a name".to_owned(), |name| format!("of {name:?}"));
    let text = format!(
        "the certificate {owner} is not a peer's; if it is, list the members' common names in --peer-cert-allowed-cn"
    );
    tracing::warn!("rejected a request on the peer port: {text}");
    Text::error(StatusCode::FORBIDDEN, text)
}
