//! Errors in `--initial-cluster`.

use crate::url::Url;
use oxetcd_gotext::url::MemberUrlError;

/// Why `--initial-cluster` is invalid for this member. The messages are etcd's.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ClusterError {
    /// A peer URL is invalid.
    #[error("error setting up initial cluster: {0}; expected NAME=URL pairs, separated by commas")]
    Url(#[from] MemberUrlError),
    /// The member's own name is not in the list.
    #[error("couldn't find local name {0:?} in the initial cluster configuration")]
    UnknownLocalName(String),
    /// Two members share a peer URL.
    #[error("initial cluster {cluster} has duplicate url")]
    DuplicateUrl {
        /// All members, as `name=url,...`.
        cluster: String,
    },
    /// A member that joins an existing cluster has a discovery service.
    #[error("discovery URL should not be set when joining existing initial cluster")]
    DiscoveryOnJoin,
    /// A member that bootstraps a cluster has `--replica`.
    #[error(
        "--replica cannot bootstrap a cluster, because initial members vote: start it with --initial-cluster-state=existing. \
         Without autopilot, first run `etcdctl member add --learner`"
    )]
    ReplicaOnBootstrap,
    /// The list has peer URLs for this member that it does not advertise.
    #[error(
        "--initial-cluster has {missing} but missing from --initial-advertise-peer-urls={advertised} ({source})"
    )]
    NotAdvertised {
        /// The URLs that are not advertised, as `name=url,...`.
        missing: String,
        /// The advertised URLs, comma-separated.
        advertised: String,
        /// How the two sets differ.
        source: UrlMismatch,
    },
    /// The member advertises peer URLs that the list lacks.
    #[error("--initial-advertise-peer-urls has {missing} but missing from --initial-cluster={cluster}")]
    NotInInitialCluster {
        /// The URLs that the list lacks, comma-separated.
        missing: String,
        /// The advertised URLs, as `name=url,...`.
        cluster: String,
    },
}

/// How a member's advertised peer URLs differ from its URLs in `--initial-cluster`.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum UrlMismatch {
    /// The lists have different numbers of URLs.
    #[error("len([{}]) != len([{}])", quoted(.advertised), quoted(.initial))]
    Count {
        /// The advertised URLs.
        advertised: Vec<Url>,
        /// The URLs in `--initial-cluster`.
        initial: Vec<Url>,
    },
    /// The URLs cannot be compared, because DNS does not resolve a host.
    #[error("cannot resolve host {host:?}")]
    Unresolved {
        /// The host name.
        host: String,
    },
    /// The URLs differ after resolving the host names.
    #[error("resolved urls: {advertised:?} != {initial:?}")]
    Address {
        /// The resolved advertised URL.
        advertised: String,
        /// The resolved URL in `--initial-cluster`.
        initial: String,
    },
}

fn quoted(urls: &[Url]) -> String {
    urls.iter().map(|url| format!("{:?}", url.as_str())).collect::<Vec<_>>().join(" ")
}
