//! Errors in a member's relation to its cluster.

use crate::advice::{finding_path, marker_path, replace_member};
use oxetcd_datadir::{Finding, Marker};
use oxetcd_dns::MembersError;
use oxetcd_machine::MemberId;

/// Why a member cannot take part in its cluster.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[allow(missing_docs, reason = "each message explains its variant and fields")]
pub enum MembershipError {
    #[error(transparent)]
    InitialCluster(oxetcd_config::ClusterError),
    #[error("{name:?} is not in --initial-cluster")]
    NotInInitialCluster { name: String },
    #[error(transparent)]
    Discovery(Box<DiscoveryError>),
    #[error("{}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"))]
    SrvLookup(Vec<MembersError>),
    #[error("cannot find local etcd member {name:?} in SRV records")]
    NotInSrvRecords { name: String },
    #[error(
        "cannot fetch cluster info from peer urls: could not retrieve cluster information from the given URLs"
    )]
    NoMemberList,
    #[error("error validating peerURLs: member count is unequal")]
    MemberCount,
    #[error(
        "error validating peerURLs: PeerURLs: no match found for existing member ({id:x}, {peer_urls:?})"
    )]
    UnmatchedMember { id: MemberId, peer_urls: Vec<String> },
    #[error(
        "error validating peerURLs: PeerURLs: no match found for existing member ({id:x}, {peer_urls:?}): \
         cannot resolve host {host:?}"
    )]
    UnresolvedMember { id: MemberId, peer_urls: Vec<String>, host: String },
    #[error("error validating peerURLs: {name:?} is not a member of the cluster")]
    NotAMember { name: String },
    #[error("membership: too many learner members in cluster")]
    TooManyLearners,
    #[error("incompatible with current running cluster")]
    IncompatibleVersion,
    #[error(
        "member {id:x} at {} runs etcd {version}, which would crash on the log entries that this program writes. Upgrade \
         all members to etcd 3.5 first; or stop them all, and then start this program on each data dir",
        peer_urls.join(",")
    )]
    MemberTooOld { id: MemberId, peer_urls: Vec<String>, version: String },
    #[error("member {id:x} has already been bootstrapped: {}", MembershipError::DataLoss { id: *id, kind: DataLoss::Wiped })]
    AlreadyBootstrapped { id: MemberId },
    #[error(
        "member {id:x} has lost acknowledged log entries, so it must not vote: {kind}. {}", replace_member(*id)
    )]
    DataLoss { id: MemberId, kind: DataLoss },
    #[error(
        "{id:x} found data inconsistency with peers: {evidence}. It may hold the only copy of some writes, so first follow \
         \"A diverged member\" in docs/recovery.md. If the other members have your data and a quorum, replace this one. Move \
         its data dir aside and keep it, run `etcdctl member remove {id:x}` and `etcdctl member add`, and start it with a new \
         data dir and --initial-cluster-state=existing"
    )]
    Diverged { id: MemberId, evidence: Divergence },
    #[error(
        "member {id:x} is already running at {url}: this data dir is a copy of that member's, and two members with one id would vote \
         twice. To add another member, run `etcdctl member add` and start it with a new data dir"
    )]
    Duplicate { id: MemberId, url: String },
    #[error("cannot join the cluster with the peer URLs {urls}: {source}")]
    NotEnrolled { urls: String, source: crate::Error },
    #[error(
        "member {id:x} has lost acknowledged log entries, so it must not vote: its data dir lists no other voter, but another \
         member of its cluster has addressed it. If you have restored it, stop all old members, and start it again. To bootstrap a \
         new cluster instead, stop all old members and delete {}, or use a new data dir and another --initial-cluster-token. \
         Otherwise replace it. {}",
        marker_path(Marker::UnlistedPeer), replace_member(*id)
    )]
    UnlistedPeer { id: MemberId },
    #[error(
        "member {id:x} has another name or other URLs than at its last start, which had --force-new-cluster too, and its cluster \
         has other voters. To rejoin that cluster, remove the flag. Only to form a separate cluster, from a copy or because the others \
         are lost, delete {}",
        marker_path(Marker::Forced)
    )]
    ForcedCopy { id: MemberId },
    #[error(
        "this member was restored without --initial-cluster, as a cluster of one, but its own --initial-cluster names \
         {named} members. Restore each member again with its --name, its --initial-advertise-peer-urls and the whole \
         --initial-cluster. If this member is meant to serve alone, start it once with --force-new-cluster"
    )]
    NamelessRestore { named: usize },
    #[error(
        "refusing to bootstrap an empty cluster: {0}. If the cluster is meant to be empty, start one member, and no \
         other, once with --force-new-cluster"
    )]
    EmptyBesideData(String),
    #[error(
        "this member differs from the others, and its log begins with a restore {}. All members of a restored \
         cluster need the same snapshot and the same --bump-revision, whose default differs between etcd's etcdutl and \
         oxetcd's. If this one had another, or missed the last restore, replace it, or restore all members again. \
         In detail: {diverged}",
        bumped_to.map_or("that did not bump the revision".to_owned(), |to| format!("that bumped the revision to {to}"))
    )]
    RestoredDifferently { diverged: Box<MembershipError>, bumped_to: Option<i64> },
}

/// How a member lost entries that it had acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[allow(missing_docs, reason = "each message explains its variant and fields")]
pub enum DataLoss {
    #[error("it has served clients before, and its data are gone")]
    Wiped,
    #[error(
        "it has served clients before, and its data are those of a restored snapshot or of a start that never met the \
         others. If --initial-cluster leads to somebody else's cluster, correct it. To restore your own, stop the old one first, \
         then restore and start all of its members. Otherwise replace this member"
    )]
    Restored,
    #[error(
        "its log ends at entry {last}, but it acknowledged entry {acknowledged} to leader {leader:x}, so its data dir was \
         wiped or rolled back"
    )]
    Truncated { last: u64, acknowledged: u64, leader: MemberId },
    #[error(
        "an earlier start has learned that it has served clients before, and now no peer answers (to bootstrap a new, empty cluster, \
         delete {})",
        marker_path(Marker::Wiped)
    )]
    WipedEarlier,
    #[error(
        "a leader has shown at an earlier start that its data dir was wiped or rolled back (if all members were rolled back on \
         purpose, delete {})",
        marker_path(Marker::LostEntries)
    )]
    TruncatedEarlier,
}

/// The evidence that a member's history is not the cluster's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[allow(missing_docs, reason = "each message explains its variant and fields")]
pub enum Divergence {
    #[error("its committed log entry {index} differs from the leader's")]
    Entry { index: u64 },
    #[error("no majority of the voters has the same data (if some are down, start them and try again)")]
    NoMajority,
    #[error(
        "a majority of the voters had different data (recorded as {})",
        finding_path(Finding::DiffersFromMajority)
    )]
    DiffersFromMajority,
    #[error(
        "a majority of the voters had a different history (recorded as {})",
        marker_path(Marker::Diverged)
    )]
    OtherHistory,
    #[error(
        "a voter had different data, and no majority has confirmed this member's data since (recorded as {})",
        marker_path(Marker::Disputed)
    )]
    Disputed,
    #[error(
        "at an earlier start, a committed log entry differed from the leader's (if the others have their former data again, \
         delete {})",
        marker_path(Marker::ConflictingLog)
    )]
    EntryEarlier,
}

/// A permanent discovery failure. Transient ones, such as an unreachable service, are retried.
#[derive(Debug, thiserror::Error)]
pub enum DiscoveryError {
    /// The TLS settings are invalid.
    #[error("discovery: {0}")]
    Tls(#[from] oxetcd_client::TlsError),
    /// The client cannot be set up, or the service rejects its credentials.
    #[error("discovery: {0}")]
    Client(#[from] oxetcd_client::Error),
    /// The cluster size has not been registered.
    #[error("discovery: size key not found")]
    SizeNotFound,
    /// The size is not a positive integer.
    #[error("discovery: size key is bad")]
    BadSize,
    /// The cluster already has all its members.
    #[error("discovery: cluster is full")]
    Full,
}
