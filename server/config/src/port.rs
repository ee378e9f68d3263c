//! The two kinds of listeners that can ask for certificates, and the names of their settings.

/// The clients' or the peers' listeners.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Port {
    Client,
    Peer,
}

impl Port {
    pub(super) const ALL: [Port; 2] = [Port::Client, Port::Peer];

    /// The flag that asks for certificates.
    pub(super) fn flag(self) -> &'static str {
        match self {
            Port::Client => "client-cert-auth",
            Port::Peer => "peer-client-cert-auth",
        }
    }

    /// What the names of this port's flags begin with.
    pub(super) fn prefix(self) -> &'static str {
        self.flag().trim_end_matches("client-cert-auth")
    }

    /// This port's section of the configuration file.
    pub(super) fn section(self) -> &'static str {
        match self {
            Port::Client => "client-transport-security",
            Port::Peer => "peer-transport-security",
        }
    }
}
