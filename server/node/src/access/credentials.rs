//! What a caller shows.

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
    /// Where to write down who that is, if somebody wants to know.
    pub seen: Option<UserSlot>,
}

impl Credentials {
    /// What `request` and the connection that it came on show; `None` while auth is off, for nobody asks then.
    pub fn of<B>(member: &Shared, request: &Request<B>) -> Option<Credentials> {
        member.machine().auth().is_enabled().then(|| Credentials::of_stream(request))
    }

    /// The same of a stream that may last longer than auth is off: then somebody asks.
    pub fn of_stream<B>(request: &Request<B>) -> Credentials {
        Credentials::read(request.headers(), request.extensions().get::<Arc<Identity>>())
    }

    fn read(headers: &HeaderMap, identity: Option<&Arc<Identity>>) -> Credentials {
        let token = TOKEN_HEADERS.iter().find_map(|name| headers.get(*name));
        // What is no text is no token either, but must not pass for none.
        let token = token.map(|value| value.to_str().unwrap_or_default());
        let token = token.map(|token| token.strip_prefix("Bearer ").unwrap_or(token).to_owned());
        let through_gateway = headers.contains_key(GATEWAY_HEADER);
        let common_name = identity.and_then(|identity| identity.common_name.clone());
        let common_name = common_name.filter(|_| !through_gateway);
        let has_cert = identity.is_some_and(|identity| identity.has_cert) && !through_gateway;
        Credentials { token, common_name, has_cert, seen: None }
    }
}
