//! Discovers client endpoints.

use crate::{LookupError, Resolver, service};

/// Neither of the two services was found.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("dns lookup errors: {with_tls} and {without}")]
pub struct ClientsError {
    /// The error for the TLS service.
    pub with_tls: Box<LookupError>,
    /// The error for the plain service.
    pub without: Box<LookupError>,
}

/// The endpoints of a domain's members, `https://` ones first. `name` selects one of several clusters in the
/// domain, and may be empty.
///
/// # Errors
/// When the lookups of both services fail.
pub async fn clients(resolver: &Resolver, domain: &str, name: &str) -> Result<Vec<String>, ClientsError> {
    let ask = async |scheme: &str| {
        let places = resolver.places(&service("etcd-client", name, scheme), domain).await?;
        Ok::<_, LookupError>(
            places.iter().map(|place| format!("{scheme}://{}", place.address())).collect::<Vec<_>>(),
        )
    };
    match (ask("https").await, ask("http").await) {
        (Err(with_tls), Err(without)) => {
            Err(ClientsError { with_tls: with_tls.into(), without: without.into() })
        }
        (with_tls, without) => Ok([with_tls, without].into_iter().flatten().flatten().collect()),
    }
}
