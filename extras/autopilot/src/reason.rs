//! Why autopilot does not act, and what an operator can do about it.
#![allow(missing_docs, reason = "each message explains its variant and fields")]

/// Explains a leader whose [`Running::may_change`](crate::Running::may_change) is false.
pub(crate) const UNPROTECTED: &str = "with users or client certificates, autopilot changes the membership only under --peer-client-cert-auth \
     with --peer-trusted-ca-file";

/// Explains why a joiner does not enter a cluster for which [`Findings::is_unlisted`](crate::Findings) holds.
pub(crate) const UNLISTED: &str = "with the default --initial-cluster-token, this member joins only a cluster that lists its name at its \
     peer URL. To let new members join by themselves, give all members one token that no other cluster has";

/// Why a joiner has not started yet.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Wait {
    #[error("a cluster is bootstrapped as soon as the initial members have seen each other")]
    Bootstrap,
    #[error(
        "no cluster answers, and a new one needs all initial members: start {}, and check that they are \
         reachable at their --initial-advertise-peer-urls",
        .0.join(", ")
    )]
    SilentInitialMembers(Vec<String>),
    #[error(
        "{0} differs in --initial-cluster-state or the list of initial members, or its name is taken \
         twice: start all members with the same flags"
    )]
    OtherSettings(String),
    #[error(
        "no cluster answers, and {0} holds or has held data, so none is bootstrapped. If that is another cluster's member, correct \
         --initial-cluster. Otherwise start the members that have data, or restore a backup with `etcdutl snapshot restore`; to begin \
         with an empty cluster, remove the data dirs of this cluster's members"
    )]
    NotEmpty(String),
    #[error(
        "the member at {0} may or may not belong to this member's cluster, and no token tells, so this member neither joins it nor \
         bootstraps another. If it does, add it to --initial-cluster under its name. If not, leave it alone, and give this cluster an \
         --initial-cluster-token of its own, or other addresses"
    )]
    Unproven(String),
    #[error(
        "no cluster answers, and this member only joins one: start the other members. It bootstraps one only with \
         --initial-cluster-state=new, and if its name is in --autopilot-founders or, without that flag, in --initial-cluster"
    )]
    NotAnInitialMember,
    #[error(
        "the cluster has no leader: start the members that have data. If they cannot regain a quorum, find the best with \
         `etcdutl recover --dry-run`, and start it once with --force-new-cluster"
    )]
    NoLeader,
    #[error(
        "members of the clusters {0:x} and {1:x} answer: list only those of this member's cluster in --initial-cluster, and give each \
         cluster an --initial-cluster-token of its own"
    )]
    TwoClusters(u64, u64),
    #[error(
        "this data dir belongs to cluster {recorded:x}, and only cluster {found:x} answers: start the members of the former, or \
         correct --initial-cluster. Only if this member is to join the latter, move its data dir away"
    )]
    OtherCluster { recorded: u64, found: u64 },
    #[error(
        "in cluster {cluster_id:x}, the member at {urls} runs under this member's name: correct --initial-cluster if that is another \
         cluster, or else --name"
    )]
    NameTaken { cluster_id: u64, urls: String },
    #[error(
        "{cause}. If cluster {cluster_id:x} is this member's own, run `{commands}`, and when it has started `etcdctl member promote` \
         with the new id. If not, correct --initial-cluster"
    )]
    Operator { cause: &'static str, cluster_id: u64, commands: String },
    #[error(
        "this member has applied to the leader, which must reach it at its --initial-advertise-peer-urls"
    )]
    Applied,
    #[error("the leader says: {0}")]
    Held(String),
}

/// Why a joiner ignores the answer from a URL.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Stranger {
    #[error("{0} has another --initial-cluster-token")]
    OtherToken(String),
    #[error("{0} does not answer as {1}, which is its name in --initial-cluster")]
    OtherName(String, String),
}

/// Why a joiner exits, and leaves its data as it is.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error("no other member is known")]
    Alone,
    #[error("member {0:x} was removed from the cluster. To let it join again, move its data dir aside")]
    Removed(u64),
    #[error(
        "it has set its data aside {0} times already: check the disk, and delete the directories member/set-aside-*"
    )]
    TooManyCopies(usize),
    #[error(
        "a replacement needs {needed} bytes beside the old data, and the disk has {free}: free space, or move the data dir away"
    )]
    NoSpace { needed: u64, free: u64 },
}

/// Why the leader makes no change although one is due.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Hold {
    #[error("a change would leave too few healthy voters: start the members that are down")]
    TooFewVoters,
    #[error(
        "members join one at a time, and learner {0:x} is not promoted yet. Only if it is gone for good, run `etcdctl member \
         remove {0:x}`"
    )]
    Learner(u64),
    #[error(
        "learner {0:x} has the last place of --max-learners, and autopilot does not promote it: run `etcdctl member remove {0:x}`, and \
         add it again later. Raising the flag takes restarts, which are safe only while all voters are healthy"
    )]
    StandingLearner(u64),
    #[error("members join as learners, and --max-learners is 0: raise it on all members")]
    NoLearners,
    #[error(
        "member {0:x} has the same name or peer URL as another process, and may be alive: give each its own. Only if it is gone for good, \
         run `etcdctl member remove {0:x}`"
    )]
    Taken(u64),
    #[error(
        "a learner waits to replace the silent member {0:x} after --autopilot-remove-after. To replace it now, run `etcdctl member \
         remove {0:x}`"
    )]
    Silent(u64),
    #[error("{UNPROTECTED}: run `{0}`")]
    Unprotected(String),
}

/// A warning of the leader, while nothing is due yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "autopilot could not replace a member: --max-learners leaves no place beside the learners that it does not promote ({0}). Raise \
     it on all members, one at a time, while all voters are healthy"
)]
/// The leader's warning that a future replacement would exceed `--max-learners`. Holds the number of learners
/// that autopilot does not promote.
pub struct NoPlace(pub usize);
