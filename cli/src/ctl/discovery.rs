//! `--discovery-srv`: endpoints from DNS SRV records instead of `--endpoints`.
//!
//! `OXETCD_NAME_SERVER=ADDRESS:PORT` overrides the system's name servers.

use super::{global, session::tls_options};
use crate::{
    args::{Failure, Flag, Matches},
    exit,
    go::quote::quote,
};
use oxetcd_client::{
    TlsOptions,
    dns::{self, Resolver},
    internal::Endpoint,
};

/// The endpoints that a command addresses.
#[derive(Clone, Copy)]
pub(crate) enum Targets<'a> {
    /// Any member can serve the command.
    Any,
    /// The command addresses particular members, so `--endpoints` overrides the SRV records, and TLS flags do
    /// not hide the `http` records.
    Each,
    /// As `Each`, but if this flag is set the command lists the members, and the records override
    /// `--endpoints`.
    EachOrCluster(&'a Flag),
}

/// The discovered endpoints if a domain is given and has any, else `--endpoints`. With TLS flags, `https`
/// records hide the `http` ones. [`Targets`] has the exceptions.
///
/// # Errors
/// When the domain cannot be looked up.
pub(super) fn endpoints(matches: &Matches, targets: Targets<'_>) -> Result<Vec<String>, Failure> {
    let domain = matches.text(&global::DISCOVERY_SRV);
    let is_named = matches.is_set(&global::ENDPOINTS)
        && match targets {
            Targets::Any => false,
            Targets::Each => true,
            Targets::EachOrCluster(flag) => !matches.bool(flag),
        };
    if !domain.is_empty() && !is_named {
        let found = discover(
            domain,
            matches.text(&global::DISCOVERY_SRV_NAME),
            matches.bool(&global::INSECURE_DISCOVERY),
        )?;
        if !found.is_empty() {
            let keeps_to_tls = matches!(targets, Targets::Any)
                && tls_options(matches) != TlsOptions::default()
                && found.iter().any(|endpoint| Endpoint::parse(endpoint).needs_tls());
            return Ok(without_insecure(found, !keeps_to_tls));
        }
        // The default endpoint may belong to another cluster, which must not get a context's credentials.
        if matches.is_set(&global::CONTEXT) && !matches.is_set(&global::ENDPOINTS) {
            return Err(Failure::new(exit::BAD_ARGS, "--discovery-srv found no usable endpoints"));
        }
    }
    Ok(matches.list(&global::ENDPOINTS).iter().map(|endpoint| endpoint.trim().to_owned()).collect())
}

/// The endpoints in the SRV records of `domain`.
pub(crate) fn discover(
    domain: String,
    service: String,
    allow_insecure: bool,
) -> Result<Vec<String>, Failure> {
    let found = look_up(domain, service).map_err(|error| Failure::new(exit::ERROR, error))?;
    Ok(without_insecure(found, allow_insecure))
}

/// The TLS server name to verify: the domain with `--insecure-discovery=false`, as hosts from DNS are not
/// trusted.
pub(super) fn server_name(matches: &Matches) -> Option<String> {
    let domain = matches.text(&global::DISCOVERY_SRV);
    (!domain.is_empty() && !matches.bool(&global::INSECURE_DISCOVERY)).then_some(domain)
}

/// Drops endpoints without TLS, unless `allow_insecure` is set.
fn without_insecure(mut found: Vec<String>, allow_insecure: bool) -> Vec<String> {
    found.retain(|endpoint| {
        let kept = allow_insecure || !endpoint.starts_with("http://");
        if !kept {
            errln!("ignoring discovered insecure endpoint {}", quote(endpoint));
        }
        kept
    });
    found
}

#[derive(Debug, thiserror::Error)]
enum DiscoveryError {
    #[error(transparent)]
    Resolver(#[from] std::io::Error),
    #[error(transparent)]
    Lookup(#[from] Box<dns::ClientsError>),
}

fn look_up(domain: String, name: String) -> Result<Vec<String>, DiscoveryError> {
    // Blocks, because settings are read synchronously.
    dns::wait(
        async move { Ok(dns::clients(&Resolver::of_system()?, &domain, &name).await.map_err(Box::new)?) },
    )?
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::Value;

    #[test]
    fn addresses_without_tls_can_be_refused() {
        let found = || vec!["https://a:1".to_owned(), "http://b:2".to_owned()];
        assert_eq!(without_insecure(found(), true), found());
        assert_eq!(without_insecure(found(), false), ["https://a:1"]);
    }

    #[test]
    fn endpoints_flag_is_used_without_srv_domain() {
        let mut matches = Matches::default();
        matches.set(&global::ENDPOINTS, Value::List(vec![b" a:1 ".to_vec(), b"b:2".to_vec()]));
        assert_eq!(endpoints(&matches, Targets::Any), Ok(vec!["a:1".to_owned(), "b:2".to_owned()]));
    }

    #[test]
    fn srv_domain_is_tls_server_name_unless_insecure() {
        let name = |insecure, domain: &str| {
            let mut matches = Matches::default();
            matches.set(&global::DISCOVERY_SRV, Value::Text(domain.into()));
            matches.set(&global::INSECURE_DISCOVERY, Value::Bool(insecure));
            server_name(&matches)
        };
        assert_eq!(name(false, "example.org"), Some("example.org".to_owned()));
        assert_eq!(name(true, "example.org"), None, "the default: each host proves its own name");
        assert_eq!(name(false, ""), None);
    }
}
