//! The URLs at which the dry run and doctor reach the member.

use super::{live::LiveMember, options::Options, process::Process};
use crate::served::Served;
use oxetcd_config::{Config, Url};
use std::{collections::HashSet, net::IpAddr};

/// Where the member may serve gRPC. `ETCDCTL_ENDPOINTS` comes last, since it usually names the whole cluster
/// or a load balancer.
pub(super) fn of_member(config: &Config, options: &Options) -> Vec<String> {
    let mut own: Vec<&Url> = config.listen.client.iter().chain(&config.cluster.advertise_client).collect();
    // Only over TLS can a certificate name the user.
    own.sort_by_key(|url| !url.is_tls());
    let own =
        own.into_iter().filter(|_| !options.has_endpoints_flag()).flat_map(|url| dialable(url, options));
    let mut seen = HashSet::new();
    own.chain(options.endpoints()).filter(|url| seen.insert(url.clone())).collect()
}

/// What doctor needs besides the advertised URLs, which it finds itself.
pub(super) async fn for_doctor(
    live: &LiveMember,
    served: Option<&Served>,
    config: &Config,
    options: &Options,
) -> Vec<String> {
    let mut endpoints = vec![live.endpoint.clone()];
    if options.has_endpoints_flag() {
        endpoints.extend(options.endpoints());
    }
    // With these set, the gRPC port serves no metrics.
    if !config.listen.client_http.is_empty() {
        for url in config
            .listen
            .client_http
            .iter()
            .chain(&config.listen.metrics)
            .flat_map(|url| dialable(url, options))
        {
            if live.has_metrics_at(&url).await {
                endpoints.push(url);
                break;
            }
        }
    }
    // A learner does not list the members.
    if let Some(served) = served.filter(|_| live.status.is_learner) {
        endpoints.extend(served.members.iter().flat_map(|member| member.client_urls.clone()));
    }
    endpoints
}

/// The forms of one of the member's URLs that may lead to it from here.
fn dialable(url: &Url, options: &Options) -> Vec<String> {
    let process = options.settings.process.as_ref();
    let scheme = url.scheme();
    if let Some((process, (_, path))) = process.filter(|_| url.is_unix()).zip(url.as_str().split_once("://"))
    {
        return vec![format!("{scheme}://{}", process.locate(path))];
    }
    let address = url.host().parse::<IpAddr>().ok();
    match process.and_then(Process::own_addresses) {
        Some(own) if address.is_some_and(|address| address.is_unspecified()) => {
            own.iter().map(|address| format!("{scheme}://{address}:{}", url.port())).collect()
        }
        // Another etcd may listen on this machine's loopback, and default settings give it the same ids.
        Some(_) if url.host() == "localhost" || address.is_some_and(|address| address.is_loopback()) => {
            Vec::new()
        }
        _ => vec![url.as_str().replace("//0.0.0.0:", "//127.0.0.1:").replace("//[::]:", "//[::1]:")],
    }
}
