//! Detects members that have lost data, before they vote.
//!
//! Raft relies on a member remembering its votes and the entries that it acknowledged. One that has lost
//! them must not rejoin under its old id: its vote could elect a leader that lacks acknowledged writes.
//! Each case is detected as follows:
//!
//! * **No data**: peers report that a member with its id has served clients (see [`super::join`]).
//! * **A restored snapshot** in a running cluster: the same, while its log has never seen a leader.
//! * **A copy that runs beside the original**: another process responds with its id at its registered peer URL.
//! * **An older copy of its own data**: the leader's first heartbeat refers to entries that it lacks
//!   ([`oxetcd_consensus::node::LostEntries`]). A restarted member defers vote requests for three ticks, so
//!   that this heartbeat can arrive first.
//! * **A sole voter's data**, from before its cluster grew: an unlisted peer addresses it while it [listens](listen_if_alone).
//!
//! If the majority has lost its data instead, [the comparison](super::corruption) keeps this member out.

use super::{
    join::other_urls,
    lists::{GRACE, ask_for_lists, has_served, of_cluster},
};
use crate::{
    DataLoss, FatalError, MembershipError,
    bootstrap::Booted,
    peer::{PeerClient, PeerRequest},
};
use futures::future::join_all;
use http::{HeaderName, HeaderValue, StatusCode};
use oxetcd_config::Config;
use oxetcd_consensus::{
    node::Witness,
    raftpb::{Message, MessageType},
};
use oxetcd_datadir::Marker;
use oxetcd_machine::Member;
use prost::Message as _;
use std::{
    collections::BTreeSet,
    net::{IpAddr, TcpListener},
    time::Duration,
};

/// Timeout for probing a member that may be down.
const ASK_TIMEOUT: Duration = Duration::from_millis(300);

/// How long a sole voter listens before its first campaign: three heartbeats, and three of the peers' attempts to connect.
const LISTEN_TICKS: u64 = 3;
const MIN_LISTEN_MS: u64 = 300;

/// Makes a sole voter listen for the rest of its cluster, if it has never led, or `has_met_unlisted_peer` at its last start.
pub(crate) fn listen_if_alone(config: &Config, booted: &mut Booted, has_met_unlisted_peer: bool) {
    let node = &mut booted.node;
    let ticks = LISTEN_TICKS.max(MIN_LISTEN_MS.div_ceil(config.raft.heartbeat_ms)) as usize;
    if has_met_unlisted_peer {
        // The old members may be between two leaders, so all of them must have stopped.
        return node.listen_before_leading(ticks.max(config.raft.election_ticks()), Witness::AnyPeer);
    }
    // No other machine reaches the default URL, so a trial or a test starts at once.
    let is_local = config.cluster.advertise_peer.iter().all(|url| url.to_string() == "http://localhost:2380");
    if node.term() <= 1 && node.conf_state().voters == [node.id()] && !is_local {
        let is_restored = booted.snapshot_index > 0;
        node.listen_before_leading(ticks, if is_restored { Witness::Leader } else { Witness::AnyPeer });
        if !is_restored && let Err(error) = Marker::FoundedEmpty.store(booted.stop_export.snap_dir.path()) {
            tracing::warn!(%error, "cannot store that this data dir began empty");
        }
    }
}

/// The identity and position of a restarting member, as stored in its data dir.
pub struct Returning {
    id: u64,
    cluster_id: u64,
    term: u64,
    members: Vec<Member>,
}

impl Returning {
    /// Reads the identity and position from the opened data.
    pub fn new(booted: &Booted) -> Self {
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
        // A member that has served has logged a leader's term; new and restored data dirs are in term 1.
        if self.term <= 1 {
            let (others, limit) = (self.others(config), config.raft.election_timeout() / 2);
            // A sole member votes in no other member's election, so it does not wait for a resolver.
            let patience = if self.members.len() < 2 { limit + GRACE } else { Duration::MAX };
            let lists = tokio::time::timeout(patience, ask_for_lists(client, &others, limit)).await;
            let lists = lists.unwrap_or_default();
            // Autopilot's ids are random, so a restored member never has the ids of the cluster that still
            // runs. The member is looked for by name instead.
            let mut others =
                lists.iter().filter(|list| list.cluster_id != self.cluster_id).flat_map(|list| &list.members);
            let is_listed = others.any(|its| its.name == config.member.name && !its.client_urls.is_empty());
            if has_served(id, of_cluster(&lists, self.cluster_id))
                || is_listed && config.extensions().autopilot().is_some()
            {
                return Err(MembershipError::DataLoss { id, kind: DataLoss::Restored }.into());
            }
        }
        if self.members.len() < 2 {
            // No other member depends on it.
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

/// Whether a member with this id listens at `url`. Sends a local-only raft message, which that member
/// ignores and any other rejects.
async fn answers_as(client: &PeerClient, url: &str, id: u64, cluster_id: u64) -> bool {
    let message = Message {
        r#type: Some(MessageType::MsgHup.into()),
        to: Some(id),
        from: Some(id),
        ..Message::default()
    };
    let version = |name, value| (HeaderName::from_static(name), HeaderValue::from_static(value));
    let headers =
        [version("x-server-version", oxetcd_config::VERSION), version("x-min-cluster-version", "3.0.0")];
    let question = PeerRequest::post("/raft", "application/protobuf", message.encode_to_vec());
    let question =
        headers.into_iter().fold(question, |question, (name, value)| question.with_header(name, value));
    let reply = client.ask(url, &question.within_cluster(cluster_id).within(ASK_TIMEOUT)).await;
    reply.is_ok_and(|reply| reply.status == StatusCode::NO_CONTENT)
}
