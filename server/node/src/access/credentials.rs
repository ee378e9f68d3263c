//! The credentials that a caller presents.

use super::UserSlot;
use crate::{net::Identity, state::Shared};
use http::{HeaderMap, Request};
use std::sync::Arc;

/// The headers in which a token comes; the first wins.
const TOKEN_HEADERS: [&str; 2] = ["token", "authorization"];
/// Set by the gateway, whose own certificate says nothing about the user behind it.
const GATEWAY_HEADER: &str = "grpcgateway-accept";

/// A token or the common name of a certificate, as it came with a request.
#[derive(Clone, Debug, Default)]
pub struct Credentials {
    pub(crate) token: Option<String>,
    pub(crate) common_name: Option<String>,
    /// Whether a good certificate was shown, with a name or without.
    pub(crate) has_cert: bool,
    /// Where to record the caller's user name, if it is needed.
    pub seen: Option<UserSlot>,
}

impl Credentials {
    /// The credentials of `request` and its connection; `None` while auth is off, as they are not checked then.
    pub fn of<B>(member: &Shared, request: &Request<B>) -> Option<Credentials> {
        member.machine().auth().is_enabled().then(|| Credentials::of_stream(request))
    }

    /// The same for a stream, even while auth is off: it may be enabled before the stream ends.
    pub fn of_stream<B>(request: &Request<B>) -> Credentials {
        Credentials::read(request.headers(), request.extensions().get::<Arc<Identity>>())
    }

    fn read(headers: &HeaderMap, identity: Option<&Arc<Identity>>) -> Credentials {
        let token = TOKEN_HEADERS.iter().find_map(|name| headers.get(*name));
        // A header that is not text counts as an invalid token, not as a missing one.
        let token = token.map(|value| value.to_str().unwrap_or_default());
        let token = token.map(|token| token.strip_prefix("Bearer ").unwrap_or(token).to_owned());
        let through_gateway = headers.contains_key(GATEWAY_HEADER);
        let common_name = identity.and_then(|identity| identity.common_name.clone());
        let common_name = common_name.filter(|_| !through_gateway);
        let has_cert = identity.is_some_and(|identity| identity.has_cert) && !through_gateway;
        Credentials { token, common_name, has_cert, seen: None }
    }
}
