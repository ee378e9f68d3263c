//! Discovery of a new cluster's initial members.
//!
//! A member without data either registers with a discovery service and waits for the others, or looks up a
//! domain's SRV records. The result replaces `--initial-cluster`, so the rest of startup is the same.

use super::{discovery_service, join::has_log};
use crate::{FatalError, MembershipError, fatal::DiscoveryError};
use oxetcd_config::{ClusterState, Config, DiscoveryService, Url};
use oxetcd_dns::{Resolver, members, service};

/// Fills in the initial members by discovery. Returns `config` unchanged if the member has data or
/// discovery is not configured.
///
/// # Errors
/// When the cluster is complete without this member, or nothing can be found.
pub(crate) async fn first_members(mut config: Config) -> Result<Config, FatalError> {
    if !config.cluster.discovery.is_set() || has_log(&config) {
        return Ok(config);
    }
    if !config.cluster.discovery.srv.is_empty() {
        config.cluster.initial = by_dns(&config).await?;
        return Ok(config);
    }
    // Discovery with `--initial-cluster-state=existing` is rejected later, when the members are validated.
    if let (Some(service), ClusterState::New) =
        (config.cluster.discovery.service.clone(), config.cluster.state)
    {
        config.cluster.initial = register(&config, &service).await?;
        config.cluster.token = service.token;
    }
    Ok(config)
}

/// The members in the SRV records, with and without TLS. This member is identified by its address.
async fn by_dns(config: &Config) -> Result<String, FatalError> {
    let resolver = Resolver::of_system()?;
    let discovery = &config.cluster.discovery;
    let own = &config.member.name;
    let advertised: Vec<String> = config.cluster.advertise_peer.iter().map(Url::to_string).collect();
    let mut found = Vec::new();
    let mut failures = Vec::new();
    for scheme in ["https", "http"] {
        let service = service("etcd-server", &discovery.srv_name, scheme);
        match members(&resolver, scheme, &service, own, &discovery.srv, &advertised).await {
            Ok(members) => {
                tracing::info!("service-name" = service, "found-cluster" = ?members, "got bootstrap from DNS for etcd-server");
                found.extend(members);
            }
            Err(error) => failures.push(error),
        }
    }
    if found.is_empty() {
        return Err(MembershipError::SrvLookup(failures).into());
    }
    if !found.iter().any(|member| member.split_once('=').is_some_and(|(name, _)| name == own)) {
        return Err(MembershipError::NotInSrvRecords { name: own.clone() }.into());
    }
    Ok(found.join(","))
}

async fn register(config: &Config, service: &DiscoveryService) -> Result<String, FatalError> {
    let mut urls: Vec<String> = config.cluster.advertise_peer.iter().map(Url::to_string).collect();
    urls.sort();
    let id = oxetcd_datadir::member_id(&urls, &service.token);
    let name = &config.member.name;
    let member: Vec<String> = urls.iter().map(|url| format!("{name}={url}")).collect();
    match discovery_service::join(service, id, &member.join(",")).await {
        Ok(cluster) => {
            tracing::info!(cluster, "discovery joined cluster successfully");
            Ok(cluster)
        }
        Err(error) => {
            if matches!(error, DiscoveryError::Full) {
                tracing::warn!(
                    "discovery-token" = service.token,
                    "discovery-endpoints" = service.endpoints.join(","),
                    %error,
                    "failed to bootstrap; discovery token was already used"
                );
                tracing::warn!("do not reuse discovery token; generate a new one to bootstrap a cluster");
            }
            Err(MembershipError::Discovery(Box::new(error)).into())
        }
    }
}
