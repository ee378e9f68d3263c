//! The two kinds of listeners that can ask for certificates, and the names of their settings.

use crate::{setting::Setting, table::all};

/// The clients' or the peers' listeners.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Port {
    Client,
    Peer,
}

impl Port {
    pub(super) const ALL: [Port; 2] = [Port::Client, Port::Peer];

    /// The flag that asks for certificates.
    pub(super) fn cert_auth(self) -> &'static Setting<bool> {
        match self {
            Port::Client => &all::CLIENT_CERT_AUTH,
            Port::Peer => &all::PEER_CLIENT_CERT_AUTH,
        }
    }

    /// What the names of this port's flags begin with.
    pub(super) fn prefix(self) -> &'static str {
        self.cert_auth().flag.name.trim_suffix("client-cert-auth")
    }

    /// This port's section of the configuration file.
    pub(super) fn section(self) -> &'static str {
        match self {
            Port::Client => "client-transport-security",
            Port::Peer => "peer-transport-security",
        }
    }
}
