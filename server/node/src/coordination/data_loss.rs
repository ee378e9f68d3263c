//! Checks with the peers, before a restarting member votes, that it may return: see `docs/design/gate.md`.
//!
//! Raft assumes that a member remembers its votes and entries, and that only one process has its id. A member
//! that was restored from a backup beside its running cluster breaks the first assumption, and a copied data
//! directory breaks the second. A peer that does not answer proves nothing, and causes no refusal.

use super::{
    join::other_urls,
    lists::{GRACE, ask_for_lists, has_served, of_cluster},
};
use crate::{
    DataLoss, FatalError, MembershipError,
    bootstrap::{Booted, markers},
    peer::{PeerClient, PeerRequest},
};
use futures::future::join_all;
use http::{HeaderName, HeaderValue, StatusCode};
use oxetcd_config::Config;
use oxetcd_consensus::raftpb::{Message, MessageType};
use oxetcd_gate::boot::{self, Listening};
use oxetcd_machine::{ClusterId, Member, MemberId};
use prost::Message as _;
use std::{
    collections::BTreeSet,
    net::{IpAddr, TcpListener},
    time::Duration,
};

/// Timeout for probing a member that may be down.
const ASK_TIMEOUT: Duration = Duration::from_millis(300);

/// How long a sole voter listens before its first campaign: three heartbeats, and three of the peers'
/// attempts to connect.
const LISTEN_TICKS: u64 = 3;
const MIN_LISTEN_MS: u64 = 300;

/// Makes a member that believes it is the sole voter listen for peers before it elects itself, because its
/// data may be older than the cluster's growth. See [`boot::listen_if_alone`].
pub(crate) fn listen_if_alone(config: &Config, booted: &mut Booted) -> Result<(), FatalError> {
    let ticks = LISTEN_TICKS.max(MIN_LISTEN_MS.div_ceil(config.raft.heartbeat_ms)) as usize;
    // No other machine can reach the default URL, so a member that advertises it skips the wait.
    let is_local = config.cluster.advertise_peer.iter().all(|url| url.to_string() == "http://localhost:2380");
    let listening = Listening {
        ticks: (!is_local).then_some(ticks),
        election_ticks: ticks.max(config.raft.election_ticks()),
    };
    markers::update(booted.stop_export.snap_dir.path(), |stored| {
        boot::listen_if_alone(stored, &mut booted.node, booted.snapshots.index, listening);
    })
}

/// The identity and position of a restarting member, as stored in its data dir.
pub(crate) struct Returning {
    id: MemberId,
    cluster_id: ClusterId,
    term: u64,
    members: Vec<Member>,
}

impl Returning {
    /// Reads the identity and position from the opened data.
    pub(crate) fn new(booted: &Booted) -> Self {
        Returning {
            id: booted.member_id,
            cluster_id: booted.cluster_id,
            term: booted.node.term(),
            members: booted.machine.members().list(),
        }
    }

    /// Checks for data loss and duplicates. Call it before connecting to the peers.
    ///
    /// # Errors
    /// If the member must not join. The message includes recovery instructions.
    pub(crate) async fn verify(self, config: &Config, client: &PeerClient) -> Result<(), FatalError> {
        let id = self.id;
        // A log that has never seen a leader comes from a bootstrap or a restore. If a peer knows that this
        // member has served clients, the member has lost its real log.
        if boot::is_fresh(self.term) {
            let others = self.others(config);
            let limit = config.raft.election_timeout() / 2;
            // A sole member votes in no other member's election. The check matters less for it, so a slow DNS
            // lookup must not delay its startup.
            let patience = if self.members.len() < 2 { limit + GRACE } else { Duration::MAX };
            let lists = tokio::time::timeout(patience, ask_for_lists(client, &others, limit)).await;
            let lists = lists.unwrap_or_default();
            // Where an extra manages the membership, ids are random, so a restored member never has the ids of
            // the cluster that still runs. The member is looked for by name instead.
            let mut others =
                lists.iter().filter(|list| list.cluster_id != self.cluster_id).flat_map(|list| &list.members);
            let is_listed = others.any(|its| its.name == config.member.name && !its.client_urls.is_empty());
            if has_served(id, of_cluster(&lists, self.cluster_id)) || is_listed && config.delegated.membership
            {
                return Err(MembershipError::DataLoss { id, kind: DataLoss::Restored }.into());
            }
        }
        if self.members.len() < 2 {
            // This is the only member, so a duplicate could not vote twice in any election.
            return Ok(());
        }
        self.check_duplicate(config, client).await
    }

    /// Fails if another process runs with this member's id.
    async fn check_duplicate(&self, config: &Config, client: &PeerClient) -> Result<(), FatalError> {
        let id = self.id;
        let urls = self.members.iter().find(|member| member.id == id).map(|member| member.peer_urls.clone());
        let urls = urls.unwrap_or_default();
        let asked = urls.iter().map(|url| async {
            !may_lead_here(url, &config.listen.peer).await
                && answers_as(client, url, id, self.cluster_id).await
        });
        match join_all(asked).await.iter().position(|answers| *answers) {
            Some(at) => Err(MembershipError::Duplicate { id, url: urls[at].clone() }.into()),
            None => Ok(()),
        }
    }

    /// The other members' peer URLs, from the stored membership and from `--initial-cluster`.
    fn others(&self, config: &Config) -> Vec<String> {
        let known = self.members.iter().filter(|member| member.id != self.id);
        let known = known.flat_map(|member| member.peer_urls.clone());
        let initial = config.cluster.members().unwrap_or_default();
        let urls: BTreeSet<String> = known.chain(other_urls(&initial, &config.member.name)).collect();
        urls.into_iter().collect()
    }
}

/// Whether a URL may lead to one of this member's own listeners.
async fn may_lead_here(url: &str, listen: &[oxetcd_config::Url]) -> bool {
    let Ok(url) = url.parse::<oxetcd_config::Url>() else { return true };
    if url.is_unix() {
        return true;
    }
    let Ok(Ok(addresses)) = tokio::time::timeout(ASK_TIMEOUT, oxetcd_dns::resolve(url.host())).await else {
        tracing::warn!(%url, "cannot resolve this member's peer URL in time; skipped the check for a duplicate");
        return true;
    };
    let covers = |own: &oxetcd_config::Url, address: IpAddr| {
        let bound = own.host().parse::<IpAddr>().ok().filter(|bound| !bound.is_unspecified());
        own.port() == url.port() && bound.is_none_or(|bound| bound == address)
    };
    // Only addresses of this machine can be bound.
    let is_own =
        |address| listen.iter().any(|own| covers(own, address)) && TcpListener::bind((address, 0)).is_ok();
    addresses.into_iter().any(is_own)
}

/// Whether a member with this id listens at `url`.
async fn answers_as(client: &PeerClient, url: &str, id: MemberId, cluster_id: ClusterId) -> bool {
    let reply = client.ask(url, &probe(id, id, cluster_id).within(ASK_TIMEOUT)).await;
    reply.is_ok_and(|reply| reply.status == StatusCode::NO_CONTENT)
}

/// A request with a local-only raft message, which raft ignores. Member `to` answers 204, or 403 if it has
/// removed member `from`. etcd 3.7 answers 500 in place of 403.
pub(crate) fn probe(from: MemberId, to: MemberId, cluster_id: ClusterId) -> PeerRequest {
    let message = Message {
        r#type: Some(MessageType::MsgHup.into()),
        to: Some(to.get()),
        from: Some(from.get()),
        ..Message::default()
    };
    let version = |name, value| (HeaderName::from_static(name), HeaderValue::from_static(value));
    let headers =
        [version("x-server-version", oxetcd_config::VERSION), version("x-min-cluster-version", "3.0.0")];
    let question = PeerRequest::post("/raft", "application/protobuf", message.encode_to_vec());
    let question =
        headers.into_iter().fold(question, |question, (name, value)| question.with_header(name, value));
    question.within_cluster(cluster_id)
}
