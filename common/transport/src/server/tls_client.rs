//! What a TLS handshake has shown about a client, and how the requests of its connection carry that.

use http::{Extensions, Request};
use oxetcd_tls::{Accepted, Identity};
use std::sync::Arc;

/// The client of a TLS connection.
pub(super) struct TlsClient {
    identity: Arc<Identity>,
    name_for_logs: Option<NameForLogs>,
}

/// The common name of a certificate that was verified, on a listener that takes no user names from
/// certificates. It is kept apart from the [`Identity`], so that no permission can depend on it.
#[derive(Clone)]
struct NameForLogs(Arc<str>);

impl TlsClient {
    pub(super) fn of<S>(accepted: &Accepted<S>) -> Self {
        let name_for_logs = match accepted.identity.common_name {
            Some(_) => None,
            None => accepted.certificate_common_name().map(|name| NameForLogs(name.into())),
        };
        TlsClient { identity: Arc::new(accepted.identity.clone()), name_for_logs }
    }

    /// Adds the client to the extensions of `request`.
    pub(super) fn attach<B>(&self, request: &mut Request<B>) {
        request.extensions_mut().insert(self.identity.clone());
        if let Some(name) = &self.name_for_logs {
            request.extensions_mut().insert(name.clone());
        }
    }
}

impl From<Identity> for TlsClient {
    fn from(identity: Identity) -> Self {
        TlsClient { identity: Arc::new(identity), name_for_logs: None }
    }
}

/// The common name of the certificate with which a request's client has connected. It is meant for logs, and
/// need not be the request's user.
pub fn certificate_name(extensions: &Extensions) -> Option<&str> {
    let user = extensions.get::<Arc<Identity>>()?.common_name.as_deref();
    user.or_else(|| extensions.get::<NameForLogs>().map(|name| &*name.0))
}
