//! Which HTTP headers are forwarded to the gRPC call, and the client's timeout.

use http::{HeaderMap, HeaderName, HeaderValue, header};
use oxetcd_transport::server::timeout::{self, TimeoutError};
use std::time::Duration;

/// Headers with this prefix are forwarded as metadata, with the prefix removed.
const METADATA: &str = "grpc-metadata-";
/// Marks a call as coming from the gateway, as in etcd.
const THROUGH_GATEWAY: HeaderName = HeaderName::from_static("grpcgateway-accept");
/// The metadata key of the auth token.
const TOKEN: HeaderName = HeaderName::from_static("token");

/// The headers of the gRPC call for an HTTP request.
pub(super) fn for_call(request: &HeaderMap) -> HeaderMap {
    let mut call = HeaderMap::new();
    for (name, value) in request {
        let metadata = name.as_str().strip_prefix(METADATA);
        // Clients may not set gRPC's reserved headers.
        let metadata = metadata.filter(|name| !name.starts_with("grpc-") && *name != "content-type");
        if let Some(Ok(name)) = metadata.map(HeaderName::try_from) {
            call.append(name, value.clone());
        }
    }
    if let Some(value) = request.get(header::AUTHORIZATION) {
        call.insert(header::AUTHORIZATION, value.clone());
        call.entry(TOKEN).or_insert_with(|| value.clone());
    }
    if let Some(value) = request.get(header::USER_AGENT) {
        call.insert(header::USER_AGENT, value.clone());
    }
    // Gateway clients authenticate by token only: a certificate may be that of a reverse proxy.
    call.insert(THROUGH_GATEWAY, HeaderValue::from_static("*/*"));
    call.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    call.insert(header::TE, HeaderValue::from_static("trailers"));
    call
}

/// Marks a request that is authenticated as a gRPC call is.
#[derive(Clone, Copy)]
pub(super) struct GrpcCredentials;

/// Gives `call` exactly those headers of `request` that decide who the caller is.
pub(super) fn copy_credentials(request: &HeaderMap, call: &mut HeaderMap) {
    for name in [TOKEN, header::AUTHORIZATION, THROUGH_GATEWAY] {
        call.remove(&name);
        call.extend(request.get(&name).map(|value| (name, value.clone())));
    }
}

/// The client's timeout, if any. Zero means none, as in etcd.
///
/// # Errors
/// When the header is malformed.
pub(super) fn timeout(request: &HeaderMap) -> Result<Option<Duration>, TimeoutError> {
    Ok(timeout::timeout(request)?.filter(|timeout| !timeout.is_zero()))
}

#[cfg(test)]
mod tests {
    use super::for_call;
    use http::{HeaderMap, HeaderValue};

    fn headers(pairs: &[(&'static str, &'static str)]) -> HeaderMap {
        pairs
            .iter()
            .map(|(name, value)| (http::HeaderName::from_static(name), HeaderValue::from_static(value)))
            .collect()
    }

    #[test]
    fn tokens_and_metadata_are_forwarded() {
        let request = [("authorization", "t.1"), ("grpc-metadata-hasleader", "true"), ("cookie", "x")];
        let call = for_call(&headers(&request));
        assert_eq!(call["token"], "t.1");
        assert_eq!(call["hasleader"], "true");
        assert!(!call.contains_key("cookie"));
        let forged = [("grpc-metadata-content-type", "text/html"), ("grpc-metadata-grpc-timeout", "1n")];
        let call = for_call(&headers(&forged));
        assert_eq!(call["content-type"], "application/grpc");
        assert!(!call.contains_key("grpc-timeout"));
    }
}
