//! The samples read from each URL, grouped by member.

use super::{metrics::Metrics, release::Release, views::View};
use oxetcd_api::etcdserverpb::{Member, StatusResponse};
use oxetcd_client::{
    Code,
    internal::{DialCause, DialFailure},
};
use oxetcd_gotext::{url::Parts, words::one_line};
use oxetcd_tls::{Expiry, Rejection};
use std::{collections::BTreeSet, io};
use tokio::time::{Instant, timeout_at};

/// The metric by which a learner declares that it is a replica.
pub(super) const IS_REPLICA: &str = "oxetcd_is_replica";

/// Why there is no usable response.
#[derive(Clone, Debug, thiserror::Error)]
pub(super) enum ReadError {
    #[error("no response within --command-timeout")]
    Timeout,
    #[error("the port accepts connections, but gives no response within --command-timeout")]
    Silent,
    #[error("{0}")]
    Connection(String),
    #[error("{}", .0.with_remedy())]
    Unreachable(DialFailure),
    #[error("{0}")]
    Call(#[from] oxetcd_client::Error),
    #[error("the response has no metrics of etcd")]
    NoMetrics,
    #[error("a learner does not list members")]
    Learner,
    #[error("the voters have kept no hash of a common compaction, and a scan of this size would stall etcd")]
    NeedsScan,
    #[error("{0}")]
    NotAsked(&'static str),
}

impl ReadError {
    /// Whether a handshake has failed on a certificate of the server that has expired, or is not yet valid.
    pub(super) fn is_expiry(&self) -> bool {
        self.has_cause(DialCause::Tls(Rejection::Expired))
    }

    /// Whether nothing listens on the port.
    pub(super) fn is_refused(&self) -> bool {
        self.has_cause(DialCause::Refused)
    }

    fn has_cause(&self, cause: DialCause) -> bool {
        matches!(self, ReadError::Unreachable(failure) if failure.cause == Some(cause))
    }
}

impl From<io::Error> for ReadError {
    fn from(error: io::Error) -> Self {
        ReadError::Connection(error.to_string())
    }
}

pub(super) type Reading<T> = Result<T, ReadError>;

/// The result of `call`, if it comes before `deadline`.
pub(super) async fn until<T, E: Into<ReadError>>(
    deadline: Instant,
    call: impl Future<Output = Result<T, E>>,
) -> Reading<T> {
    timeout_at(deadline, call).await.map_err(|_| ReadError::Timeout)?.map_err(Into::into)
}

/// The responses of one URL at one time.
pub(super) struct Sample {
    pub(super) status: Reading<StatusResponse>,
    pub(super) members: Reading<Vec<Member>>,
    pub(super) metrics: Reading<Metrics>,
    /// Whether a linearizable read succeeded; `None` if none was tried, as without a leader.
    pub(super) read: Option<bool>,
    /// The server's certificate chain.
    pub(super) chain: Vec<Expiry>,
}

impl Sample {
    pub(super) fn failed(why: &ReadError) -> Sample {
        Sample {
            status: Err(why.clone()),
            members: Err(why.clone()),
            metrics: Err(why.clone()),
            read: None,
            chain: Vec::new(),
        }
    }

    /// Whether this is a member without a leader that has left a call unanswered. It waits for the log entry of a
    /// recent login, so further calls with that token would only wait too.
    pub(super) fn is_cut_off(&self) -> bool {
        matches!(self.status, Err(ReadError::Silent)) && self.has_metric("etcd_server_has_leader", 0.0)
    }

    fn has_metric(&self, name: &str, value: f64) -> bool {
        self.metrics.as_ref().is_ok_and(|metrics| metrics.value(name) == Some(value))
    }

    /// Whether to log in at this URL and retry: listing the members may have failed because of the token, and
    /// the member may be able to serve a login. A member refuses a simple token from another log, or hangs
    /// until it has applied the token's index.
    pub(super) fn may_need_login(&self) -> bool {
        let is_refused = match &self.members {
            Err(ReadError::Call(error)) => error.code() != Code::PermissionDenied,
            Err(ReadError::Timeout | ReadError::Silent) => self.metrics.is_ok(),
            _ => false,
        };
        is_refused
            && !self.has_metric("etcd_server_has_leader", 0.0)
            && (!self.has_metric("etcd_server_is_learner", 1.0) || self.has_metric(IS_REPLICA, 1.0))
    }

    pub(super) fn cluster_id(&self) -> Option<u64> {
        Some(self.status.as_ref().ok()?.header?.cluster_id)
    }

    fn status_id(&self) -> Option<u64> {
        Some(self.status.as_ref().ok()?.header?.member_id)
    }

    pub(super) fn metrics_id(&self) -> Option<u64> {
        self.metrics.as_ref().ok()?.member_id()
    }

    pub(super) fn member_id(&self) -> Option<u64> {
        self.status_id().or_else(|| self.metrics_id())
    }
}

/// Both samples of one URL.
pub(super) struct Probe {
    /// Without userinfo.
    pub(super) url: String,
    /// Whether the operator gave it; otherwise a member advertises it.
    pub(super) is_given: bool,
    pub(super) first: Sample,
    pub(super) last: Sample,
}

impl Probe {
    /// The latest failure to read its status.
    pub(super) fn error(&self) -> Option<&ReadError> {
        self.last.status.as_ref().err().or(self.first.status.as_ref().err())
    }

    /// Describes why this URL gave no status of the expected member: an error, or an answer from another
    /// member.
    pub(super) fn problem(&self) -> String {
        let problem = self.error().map(ToString::to_string).unwrap_or_else(|| {
            let [member, cluster] =
                [self.last.status_id(), self.last.cluster_id()].map(Option::unwrap_or_default);
            format!("answers as member {member:x} of cluster {cluster:x}")
        });
        let address = format!("{}: ", Parts::split(&self.url).host);
        format!("{}: {}", self.url, problem.strip_prefix(&address).unwrap_or(&problem))
    }
}

/// One member's hash of its keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Hash {
    /// The compacted revision and the hashed one. Only hashes of the same span can be compared.
    pub(super) span: (i64, i64),
    pub(super) value: u32,
    /// Whether the hash was cached by a compaction. Such a hash does not cover later revisions.
    pub(super) is_kept: bool,
}

/// What one member serves over HTTP.
#[derive(Clone, Copy)]
pub(super) struct Pages {
    /// `None` while it is not decided.
    pub(super) cluster_version: Option<Release>,
    pub(super) serves_v2: bool,
}

/// What is read only before a migration. The lists are in the order of the nodes.
pub(super) struct Survey {
    /// Empty for a sole voter.
    pub(super) hashes: Vec<Reading<Hash>>,
    pub(super) pages: Vec<Option<Pages>>,
    /// Whether authentication is enabled.
    pub(super) is_auth_enabled: Reading<bool>,
}

/// The input of all checks.
#[derive(Default)]
pub(super) struct Evidence {
    /// The given endpoints come first.
    pub(super) probes: Vec<Probe>,
    /// In the order of time.
    pub(super) views: Vec<View>,
    /// The members' reports of their clients and limits. Only oxetcd gives one. A user other than root gets only
    /// its own limits.
    pub(super) clients: Vec<oxetcd_sharing::report::Report>,
    /// The ids of the members that have not given their whole report, each with the reason.
    pub(super) unreported: Vec<(u64, String)>,
    /// Only with `--move`.
    pub(super) survey: Option<Survey>,
    pub(super) login_error: Option<ReadError>,
    /// The path and the contents of `--cert`.
    pub(super) client_file: Option<(String, Vec<Expiry>)>,
    /// The `--cacert` file, and the expiry of its certificates.
    pub(super) ca_file: Option<(String, Vec<Expiry>)>,
    /// At least this time has passed between the samples.
    pub(super) window_s: f64,
    /// Unix time of the last sample.
    pub(super) now_s: f64,
}

/// One member, with the samples from any of its URLs.
pub(super) struct MemberState<'a> {
    pub(super) id: u64,
    /// `None` if the member list is unknown.
    pub(super) listed: Option<&'a Member>,
    /// The probes that reached it or should have.
    pub(super) probes: Vec<&'a Probe>,
    /// A URL at which it serves gRPC.
    pub(super) url: Option<&'a str>,
    pub(super) status: Option<[&'a StatusResponse; 2]>,
    pub(super) metrics: Option<[&'a Metrics; 2]>,
    /// Whether it named a leader in both samples, but a linearizable read failed.
    pub(super) is_read_stuck: bool,
}

/// Whether two URLs differ at most in their scheme, which an endpoint may lack.
pub(super) fn is_same_address(one: &str, other: &str) -> bool {
    let address = |url| Parts::split(url).rest.trim_end_matches('/');
    address(one) == address(other)
}

/// The cluster id that most of `samples` report. In a tie, the first wins.
pub(super) fn main_cluster<'a>(samples: impl Iterator<Item = &'a Sample>) -> Option<u64> {
    let ids: Vec<u64> = samples.filter_map(Sample::cluster_id).collect();
    ids.iter().rev().max_by_key(|id| ids.iter().filter(|other| other == id).count()).copied()
}

/// The most recent member list of `cluster`, if possible of a member that has a quorum.
fn member_list<'a>(samples: impl Iterator<Item = &'a Sample>, cluster: Option<u64>) -> Option<&'a [Member]> {
    let lists = samples.filter(|sample| sample.cluster_id() == cluster).filter_map(|sample| {
        let rank = (sample.read == Some(true), sample.status.as_ref().ok()?.raft_applied_index);
        Some((rank, sample.members.as_deref().ok()?))
    });
    lists.max_by_key(|(rank, _)| *rank).map(|(_, list)| list)
}

impl Evidence {
    pub(super) fn cluster_id(&self) -> Option<u64> {
        main_cluster(self.probes.iter().filter(|probe| probe.is_given).map(|probe| &probe.first))
    }

    /// The member list, as of the first sample and of the last.
    pub(super) fn lists(&self) -> Option<[&[Member]; 2]> {
        let first = member_list(self.probes.iter().map(|probe| &probe.first), self.cluster_id())?;
        Some([first, member_list(self.probes.iter().map(|probe| &probe.last), self.cluster_id())?])
    }

    pub(super) fn is_foreign(&self, probe: &Probe) -> bool {
        probe.first.cluster_id().is_some_and(|id| Some(id) != self.cluster_id())
    }

    /// The members that were listed both times; without a list, those that answered.
    pub(super) fn nodes(&self) -> Vec<MemberState<'_>> {
        let Some([first, last]) = self.lists() else {
            let own = self.probes.iter().filter(|probe| !self.is_foreign(probe));
            let ids: BTreeSet<u64> = own.filter_map(|probe| probe.last.member_id()).collect();
            return ids.into_iter().map(|id| self.node(id, None)).collect();
        };
        let stayed = last.iter().filter(|member| first.iter().any(|earlier| earlier.id == member.id));
        let mut nodes: Vec<_> = stayed.map(|member| self.node(member.id, Some(member))).collect();
        nodes.sort_by_key(MemberState::name);
        nodes
    }

    fn node<'a>(&'a self, id: u64, listed: Option<&'a Member>) -> MemberState<'a> {
        let is_advertised = |probe: &Probe| {
            listed.iter().flat_map(|member| &member.client_ur_ls).any(|url| is_same_address(url, &probe.url))
        };
        let is_its = |probe: &&Probe| is_advertised(probe) || probe.first.member_id() == Some(id);
        let mut probes: Vec<&Probe> = self.probes.iter().filter(is_its).collect();
        // Another URL may be a load balancer's, which leads to another member with every connection.
        probes.sort_by_key(|probe| !is_advertised(probe));
        let find = |id_of: fn(&Sample) -> Option<u64>| {
            let is_both = |probe: &Probe| [id_of(&probe.first), id_of(&probe.last)] == [Some(id); 2];
            probes.iter().copied().find(|probe| !self.is_foreign(probe) && is_both(probe))
        };
        let serving = find(Sample::status_id);
        let scraped = find(Sample::metrics_id);
        let status =
            serving.and_then(|at| Some([at.first.status.as_ref().ok()?, at.last.status.as_ref().ok()?]));
        let metrics =
            scraped.and_then(|at| Some([at.first.metrics.as_ref().ok()?, at.last.metrics.as_ref().ok()?]));
        let is_read_stuck = serving.is_some_and(|at| [at.first.read, at.last.read] == [Some(false); 2]);
        MemberState {
            id,
            listed,
            url: serving.map(|probe| probe.url.as_str()),
            status,
            metrics,
            is_read_stuck,
            probes,
        }
    }
}

impl MemberState<'_> {
    /// Its name, or its id if it has none yet.
    pub(super) fn name(&self) -> String {
        let named = self.listed.filter(|member| !member.name.is_empty());
        named.map_or_else(|| format!("{:x}", self.id), |member| one_line(member.name.as_bytes()))
    }

    pub(super) fn answers(&self) -> bool {
        self.status.is_some() || self.metrics.is_some()
    }

    /// A metric in both samples.
    pub(super) fn values(&self, name: &str) -> Option<[f64; 2]> {
        let [first, last] = self.metrics?;
        Some([first.value(name)?, last.value(name)?])
    }

    /// A metric in the last sample.
    pub(super) fn value(&self, name: &str) -> Option<f64> {
        self.metrics?[1].value(name)
    }

    /// A number that both the status and the metrics have. With authentication enabled and no
    /// quorum, only the metrics can be read.
    fn either(&self, field: impl Fn(&StatusResponse) -> u64, metric: &str) -> Option<[u64; 2]> {
        let from_metrics = || Some(self.values(metric)?.map(|value| value as u64));
        self.status.map(|status| status.map(field)).or_else(from_metrics)
    }

    pub(super) fn committed(&self) -> Option<[u64; 2]> {
        self.either(|status| status.raft_index, "etcd_server_proposals_committed_total")
    }

    pub(super) fn applied(&self) -> Option<[u64; 2]> {
        self.either(|status| status.raft_applied_index, "etcd_server_proposals_applied_total")
    }

    /// Whether the member had no leader in both samples. A single sample may fall into an ordinary election.
    pub(super) fn is_leaderless(&self) -> bool {
        self.either(|status| status.leader, "etcd_server_has_leader") == Some([0, 0])
    }

    pub(super) fn is_leader(&self) -> bool {
        matches!(
            self.either(|status| (status.leader == self.id).into(), "etcd_server_is_leader"),
            Some([_, 1])
        )
    }

    pub(super) fn is_learner(&self) -> bool {
        let own = || {
            matches!(self.either(|status| status.is_learner.into(), "etcd_server_is_learner"), Some([_, 1]))
        };
        self.listed.map_or_else(own, |member| member.is_learner)
    }

    /// Whether it is known to be a learner that serves all clients.
    pub(super) fn is_replica(&self) -> bool {
        self.value(IS_REPLICA) == Some(1.0)
    }

    /// Whether it is a learner that refuses most calls.
    pub(super) fn is_plain_learner(&self) -> bool {
        self.is_learner() && !self.is_replica()
    }

    pub(super) fn version(&self) -> Option<String> {
        let from_metrics = || self.metrics?[1].info("etcd_server_version", "server_version");
        self.status.map(|[_, last]| last.version.clone()).or_else(from_metrics)
    }

    pub(super) fn release(&self) -> Option<Release> {
        Release::parse(&self.version()?)
    }

    /// Its storage engine, which only oxetcd reports.
    pub(super) fn engine(&self) -> Option<String> {
        self.metrics?[1].info("oxetcd_engine_info", "engine")
    }

    /// Whether it is known to run the official etcd.
    pub(super) fn is_official(&self) -> bool {
        self.metrics.is_some() && self.engine().is_none()
    }
}
