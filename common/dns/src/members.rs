//! Discovers the initial members of a new cluster.

use crate::{LookupError, Place, Resolver, hosts};
use oxetcd_gotext::url::Parts;
use std::{collections::HashMap, io, net::SocketAddr};

/// Why member discovery failed.
#[derive(Debug, thiserror::Error)]
pub enum MembersError {
    /// An advertised address cannot be resolved.
    #[error("{0}")]
    Advertised(io::Error),
    /// The service was not found.
    #[error("error querying DNS SRV records for _{service} {error}")]
    Lookup {
        /// The service.
        service: String,
        /// The cause.
        error: LookupError,
    },
    /// No discovered member is usable. The reason is that of the last one.
    #[error("error querying DNS SRV records for _{service} {reason}")]
    Unusable {
        /// The service.
        service: String,
        /// The cause.
        reason: String,
    },
}

/// The members in a service's SRV records, each as `name=scheme://host:port`. The one at an address of
/// `advertised` (URLs) is named `own`; the others are numbered.
///
/// Members whose host does not resolve are skipped, as is this member if its scheme differs from the
/// advertised one.
///
/// # Errors
/// When an advertised address does not resolve, the service is not found, or no member is usable.
pub async fn members(
    resolver: &Resolver,
    scheme: &str,
    service: &str,
    own: &str,
    domain: &str,
    advertised: &[String],
) -> Result<Vec<String>, MembersError> {
    let mut ours = HashMap::new();
    for url in advertised {
        let host = Parts::split(url).host;
        ours.insert(address(host.to_owned()).await.map_err(MembersError::Advertised)?, url);
    }
    let error = |error| MembersError::Lookup { service: service.to_owned(), error };
    let places = resolver.places(service, domain).await.map_err(error)?;
    let mut list = Vec::new();
    let mut others = 0;
    let mut last_error = None;
    let lookups: Vec<_> = places.iter().map(|place| address(place.address())).collect();
    for (place, lookup) in places.into_iter().zip(lookups) {
        let resolved = match lookup.await {
            Ok(resolved) => resolved,
            Err(error) => {
                last_error = Some(error.to_string());
                continue;
            }
        };
        let url = format!("{scheme}://{}", without_dot(&place));
        let found = ours.get(&resolved);
        let name = match found {
            Some(_) if !own.is_empty() => own.to_owned(),
            _ => {
                others += 1;
                (others - 1).to_string()
            }
        };
        match found.filter(|ours| !ours.starts_with(&format!("{scheme}://"))) {
            None => list.push(format!("{name}={url}")),
            Some(ours) => {
                last_error = Some(format!(
                    "bootstrap at {url} from DNS for {service} has scheme mismatch with expected peer {ours}"
                ));
            }
        }
    }
    match last_error {
        Some(reason) if list.is_empty() => {
            Err(MembersError::Unusable { service: service.to_owned(), reason })
        }
        _ => Ok(list),
    }
}

/// URLs are written without DNS's final dot.
fn without_dot(place: &Place) -> String {
    format!("{}:{}", place.host.trim_end_matches('.'), place.port)
}

/// The first address of `host:port`, as this machine resolves it. The look-up starts at once.
fn address(host_port: String) -> impl Future<Output = io::Result<SocketAddr>> {
    let started = hosts::split(&host_port).map(|(host, port)| (hosts::resolve(host), port));
    async move {
        let failed = |error: io::Error| io::Error::new(error.kind(), format!("lookup {host_port}: {error}"));
        let (lookup, port) = started.map_err(failed)?;
        let first = lookup.await.map_err(failed)?.into_iter().min_by_key(|ip| ip.is_ipv6());
        first.map(|ip| (ip, port).into()).ok_or_else(|| failed(io::Error::other("no such host")))
    }
}
