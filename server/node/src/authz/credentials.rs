//! The credentials that a caller presents.

use http::{HeaderName, Request, header::AUTHORIZATION};
use oxetcd_api::etcdserverpb::{TxnResponse, response_op};
use oxetcd_machine::Response;
use oxetcd_tls::Identity;
use std::{
    fmt,
    sync::{Arc, OnceLock},
};

/// The headers that carry a token; the first one present is used.
static TOKEN_HEADERS: [HeaderName; 2] = [HeaderName::from_static("token"), AUTHORIZATION];
/// Set by etcd's gateway, whose certificate does not identify the user behind it.
const GATEWAY_HEADER: &str = "grpcgateway-accept";

/// A request's token and client certificate. The default has neither.
#[derive(Clone, Default)]
pub struct Credentials {
    pub(crate) token: Option<String>,
    /// Set if the client presented a verified certificate.
    identity: Option<Arc<Identity>>,
    is_through_gateway: bool,
    /// Receives the user name once the caller is identified.
    pub seen: Option<UserSlot>,
}

impl Credentials {
    /// Reads the credentials of `request` and of its connection.
    pub fn from_request<B>(request: &Request<B>) -> Credentials {
        let headers = request.headers();
        let token = TOKEN_HEADERS.iter().find_map(|name| headers.get(name));
        // A header that is not text counts as an invalid token, not as a missing one.
        let token = token.map(|value| value.to_str().unwrap_or_default());
        let token = token.map(|token| token.strip_prefix("Bearer ").unwrap_or(token).to_owned());
        let identity = request.extensions().get::<Arc<Identity>>().filter(|it| it.certificate.is_some());
        Credentials {
            token,
            is_through_gateway: identity.is_some() && headers.contains_key(GATEWAY_HEADER),
            identity: identity.cloned(),
            seen: request.extensions().get().cloned(),
        }
    }

    /// The verified certificate, unless a gateway presents it.
    pub(crate) fn certificate(&self) -> Option<&Identity> {
        self.identity.as_deref().filter(|_| !self.is_through_gateway)
    }

    /// The common name of the connection's certificate. It attributes load, but grants no permission.
    pub(crate) fn common_name(&self) -> Option<&str> {
        self.identity.as_ref()?.certificate.as_ref()?.common_name()
    }
}

/// Omits the token.
impl fmt::Debug for Credentials {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Credentials").field("certificate", &self.identity).finish_non_exhaustive()
    }
}

// The caller's identity: recorded when its token is checked, read when the call has ended.

/// A slot for the user name, shared by the call and the code that authenticates it.
#[derive(Clone, Debug, Default)]
pub struct UserSlot(Arc<Noted>);

#[derive(Debug, Default)]
struct Noted {
    certificate: Option<String>,
    user: OnceLock<String>,
    granted_lease: OnceLock<i64>,
    written: OnceLock<Written>,
}

/// What a transaction or a deletion has done.
#[derive(Debug, Default)]
pub struct Written {
    /// The number of deleted keys.
    pub deleted: i64,
    /// Whether the comparisons held, for the transaction and then for each nested one that ran, depth first.
    pub branches: Vec<bool>,
}

impl Written {
    fn add(&mut self, txn: &TxnResponse) {
        self.branches.push(txn.succeeded);
        for operation in &txn.responses {
            match &operation.response {
                Some(response_op::Response::ResponseDeleteRange(delete)) => self.deleted += delete.deleted,
                Some(response_op::Response::ResponseTxn(nested)) => self.add(nested),
                _ => {}
            }
        }
    }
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

    /// Records the response to a write. Only the first transaction or deletion has an effect.
    pub(crate) fn note_response(&self, response: &Response) {
        let mut written = Written::default();
        match response {
            Response::Txn(txn) => written.add(txn),
            Response::DeleteRange(delete) => written.deleted = delete.deleted,
            _ => return,
        }
        self.0.written.get_or_init(|| written);
    }

    /// What the call has done, if it has got the response to a transaction or a deletion.
    pub fn written(&self) -> Option<&Written> {
        self.0.written.get()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn credentials(has_cert: bool, header: &str, value: &[u8]) -> Credentials {
        let identity = Arc::new(Identity { certificate: has_cert.then(Default::default), common_name: None });
        let request = Request::builder().extension(identity).header(header, value);
        Credentials::from_request(&request.body(()).unwrap())
    }

    #[test]
    fn a_certificate_counts_unless_a_gateway_presents_it() {
        assert!(credentials(true, "accept", b"*/*").certificate().is_some());
        assert!(credentials(true, "grpcgateway-accept", b"*/*").certificate().is_none());
        assert!(credentials(false, "accept", b"*/*").certificate().is_none());
    }

    #[test]
    fn a_token_that_is_not_text_is_invalid_rather_than_missing() {
        assert_eq!(credentials(true, "token", b"\xff").token.as_deref(), Some(""));
    }
}
