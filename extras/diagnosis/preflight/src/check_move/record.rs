//! Compares the settings with the cluster's record of the member, by which peers and clients find it.
//!
//! A mismatch never leads to the verdict "refused", because NAT or a proxy may explain it.

use super::report::Report;
use oxetcd_machine::MemberId;

use crate::served::Served;
use oxetcd_config::{Config, Url};
use oxetcd_diagnosis::Severity;
use std::{collections::BTreeSet, net::IpAddr, time::Duration};
use tokio::{net::lookup_host, time::timeout};

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);
const STEP: &str = "Give the dry run and oxetcd all of the member's settings, unless the difference is intended, as behind NAT or a proxy.";

/// Adds the contradictions with the record of member `id`. Settings that `are_in_effect` work as well after a
/// migration as before.
pub(super) async fn examine(
    config: &Config,
    are_in_effect: bool,
    id: MemberId,
    served: &Served,
    report: &mut Report,
) {
    for warning in oxetcd_checks::membership::warnings(config, id, &served.members) {
        report.findings.add(Severity::Ok, "settings", warning);
    }
    let Some(record) = served.members.iter().find(|member| member.id == id) else { return };
    let mut add = |is_harmless: bool, summary: String| match is_harmless {
        true => _ = report.findings.add(Severity::Ok, "record", summary),
        false => _ = report.findings.add(Severity::Warning, "record", summary).step(STEP),
    };
    let Config { member, listen, cluster, security, .. } = config;
    // `member update` changes the peer URLs of a member that runs.
    let do_peers_connect = are_in_effect && are_equal(&cluster.advertise_peer, &record.peer_urls);
    for url in unserved(&record.peer_urls, &listen.peer).await {
        add(
            do_peers_connect || served.members.len() == 1,
            format!("peers dial {url}, but --listen-peer-urls is {}", joined(&listen.peer)),
        );
    }
    let mut peer_urls = served.members.iter().filter(|peer| peer.id != id).flat_map(|peer| &peer.peer_urls);
    let tls = &security.peer;
    if !tls.auto_tls
        && tls.options.is_empty()
        && tls.options.trusted_ca_file.is_none()
        && let Some(url) = peer_urls.find(|url| url.starts_with("https:"))
    {
        add(
            are_in_effect,
            format!("a peer is at {url}, but there is no --peer-cert-file or --peer-trusted-ca-file"),
        );
    }
    // A member publishes its name and client URLs when it first serves.
    if record.client_urls.is_empty() {
        return;
    }
    if record.name != member.name {
        add(are_in_effect, format!("the member is called {}, but --name is {}", record.name, member.name));
    }
    if !are_equal(&cluster.advertise_client, &record.client_urls) {
        let recorded = record.client_urls.join(",");
        let given = joined(&cluster.advertise_client);
        add(
            are_in_effect,
            format!("the member advertises {recorded}, but --advertise-client-urls is {given}"),
        );
    }
    for url in unserved(&record.client_urls, &[&listen.client[..], &listen.client_http].concat()).await {
        add(
            are_in_effect,
            format!("clients dial {url}, but --listen-client-urls is {}", joined(&listen.client)),
        );
    }
}

fn are_equal(given: &[Url], recorded: &[String]) -> bool {
    given.iter().map(Url::as_str).collect::<BTreeSet<_>>()
        == recorded.iter().map(String::as_str).collect::<BTreeSet<_>>()
}

fn joined(urls: &[Url]) -> String {
    urls.iter().map(Url::as_str).collect::<Vec<_>>().join(",")
}

/// The `recorded` URLs that lead to none of the `listeners`.
async fn unserved(recorded: &[String], listeners: &[Url]) -> Vec<Url> {
    let mut unserved = Vec::new();
    for url in recorded.iter().filter_map(|url| url.parse::<Url>().ok()) {
        let mut is_served = listeners.contains(&url);
        for listener in listeners
            .iter()
            .filter(|at| !at.is_unix() && at.scheme() == url.scheme() && at.port() == url.port())
        {
            is_served = is_served || leads_to(url.host(), listener.host()).await;
        }
        unserved.extend((!is_served).then_some(url));
    }
    unserved
}

async fn leads_to(host: &str, listener: &str) -> bool {
    let bound = addresses(listener).await;
    if bound.iter().all(IpAddr::is_unspecified) {
        return true;
    }
    let dialled = addresses(host).await;
    // A name may be unknown here, or stand for loopback only here, as Debian's host name does.
    let is_unknown =
        host.parse::<IpAddr>().is_err() && host != "localhost" && dialled.iter().all(IpAddr::is_loopback);
    bound.iter().any(|address| dialled.contains(address) || is_unknown && !address.is_loopback())
}

async fn addresses(host: &str) -> Vec<IpAddr> {
    let found = timeout(LOOKUP_TIMEOUT, lookup_host((host, 0))).await;
    found.into_iter().flatten().flatten().map(|address| address.ip()).collect()
}
