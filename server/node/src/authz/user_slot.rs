//! The caller's identity: recorded when its token is checked, read when the call has ended.

use oxetcd_tls::Identity;
use std::sync::{Arc, OnceLock};

/// A slot for the user name, shared by the call and the code that authenticates it.
#[derive(Clone, Debug, Default)]
pub struct UserSlot(Arc<Noted>);

#[derive(Debug, Default)]
struct Noted {
    certificate: Option<String>,
    user: OnceLock<String>,
    granted_lease: OnceLock<i64>,
}

impl UserSlot {
    /// A slot that already holds the name of the certificate with which `request` came.
    pub fn for_request<B>(request: &http::Request<B>) -> UserSlot {
        let identity = request.extensions().get::<Arc<Identity>>();
        let certificate = identity.and_then(|it| it.certificate.as_ref()?.common_name()).map(str::to_owned);
        UserSlot(Arc::new(Noted { certificate, ..Noted::default() }))
    }

    /// The common name of the connection's client certificate, whether or not it has identified the user.
    pub fn certificate(&self) -> Option<&str> {
        self.0.certificate.as_deref()
    }

    /// Records `user` as the caller. Only the first call has an effect.
    pub fn note(&self, user: &str) {
        self.0.user.get_or_init(|| user.to_owned());
    }

    /// The user, if the caller has been identified.
    pub fn user(&self) -> Option<&str> {
        self.0.user.get().map(String::as_str)
    }

    /// The id of a lease that the call has proposed to grant. The server may have chosen it.
    pub fn granted_lease(&self) -> &OnceLock<i64> {
        &self.0.granted_lease
    }
}
