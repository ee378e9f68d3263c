//! Finds the other processes, and fetches their reports.

use super::{listed, sorted};
use crate::PATH;
use futures::future::join_all;
use http::StatusCode;
use oxetcd_api::internal::limits;
use oxetcd_autopilot::{Answer, Report, Running};
use oxetcd_config::Config;
use oxetcd_dns::{Resolver, service};
use oxetcd_machine::ClusterId;
use oxetcd_node::joining::{PeerClient, PeerRequest, parse_list};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// Timeout of a request. A member that does not answer delays each round by this much.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The peer URLs in `--initial-cluster` with their names, or those in the SRV records as they are now.
pub(super) async fn seeds(config: &Config) -> BTreeMap<String, Option<String>> {
    let discovery = &config.cluster.discovery;
    let mut urls = BTreeMap::new();
    if discovery.srv.is_empty() {
        for (name, its) in config.cluster.members().unwrap_or_default() {
            urls.extend(sorted(&its).into_iter().map(|url| (url, Some(name.clone()))));
        }
        return urls;
    }
    let Ok(resolver) = Resolver::of_system() else { return urls };
    for scheme in ["https", "http"] {
        let places =
            resolver.places(&service("etcd-server", &discovery.srv_name, scheme), &discovery.srv).await;
        let url = |place: oxetcd_dns::Place| {
            format!("{scheme}://{}:{}", place.host.trim_end_matches('.'), place.port)
        };
        urls.extend(places.unwrap_or_default().into_iter().map(|place| (url(place), None)));
    }
    urls
}

/// Asks all `urls` at once. Returns the answers, and what went wrong with the others.
pub(super) async fn survey(client: &PeerClient, urls: &BTreeSet<String>) -> (Vec<Answer>, Vec<String>) {
    let mut answers = Vec::new();
    let mut failures = Vec::new();
    for (url, report) in urls.iter().zip(join_all(urls.iter().map(|url| ask(client, url))).await) {
        match report {
            Ok(report) => answers.push(Answer { url: url.clone(), report }),
            Err(error) => failures.push(format!("{url}: {error}")),
        }
    }
    (answers, failures)
}

async fn ask(client: &PeerClient, url: &str) -> Result<Report, Box<dyn std::error::Error + Send + Sync>> {
    let get = |path| PeerRequest::get(path).within(TIMEOUT).at_most(limits::MEMBER_LIST_BYTES);
    let reply = client.ask(url, &get(PATH)).await?;
    match reply.status {
        StatusCode::OK => Ok(serde_json::from_slice(&reply.body)?),
        // A member without autopilot.
        StatusCode::NOT_FOUND => {
            let list = parse_list(&client.ask(url, &get("/members")).await?)?;
            let members = list.members.iter().map(listed).collect();
            let running = Some(Running { cluster_id: list.cluster_id.get(), members, ..Running::default() });
            Ok(Report { running, ..Report::default() })
        }
        status => Err(format!("{status}: {}", reply.text()).into()),
    }
}

/// Asks the member at `url` to fetch this process's report. The request is repeated in every round, so a
/// failure is ignored.
pub(super) async fn call(client: &PeerClient, url: &str, cluster_id: ClusterId, own_urls: &[String]) {
    let request = PeerRequest::post(PATH, "text/plain", own_urls.join(","));
    let _ = client.ask(url, &request.within_cluster(cluster_id).within(TIMEOUT)).await;
}
