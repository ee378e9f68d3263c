//! Membership changes and leadership transfers in a running cluster.

use super::{
    ask::{self, ANSWER_LIMIT, within},
    cluster::{Cluster, program},
    member::LIMIT,
    network::Index,
    verdict::ask_until,
};
use oxetcd_api::etcdserverpb::{
    Member, MemberAddRequest, MemberPromoteRequest, MemberRemoveRequest, MemberUpdateRequest,
    MoveLeaderRequest,
};
use oxetcd_testkit::poll;
use std::{path::Path, time::Duration};
use tokio::time::Instant;
use tonic::Status;

const POLL: Duration = Duration::from_millis(100);

/// A member that was removed from its cluster.
pub(crate) struct Removed(super::member::Member);

impl Removed {
    /// Restarts it, waits until it learns of its removal and exits, and returns its log.
    pub(crate) async fn comes_back_and_is_told(mut self) -> String {
        self.0.launch();
        self.0.end().await;
        self.0.log()
    }
}

impl Cluster {
    /// Adds a voter and waits until it serves.
    pub(crate) async fn add(&mut self, program: &Path) -> Index {
        self.join(program, false).await
    }

    /// Adds a learner and waits until it serves.
    pub(crate) async fn add_learner(&mut self, program: &Path) -> Index {
        self.join(program, true).await
    }

    /// Adds a learner with `--replica`, and waits until it serves.
    pub(crate) async fn add_replica(&mut self) -> Index {
        let index = self.register(&program(), true).await;
        self.member(index).flags.push("--replica".to_owned());
        self.restart(index).await;
        index
    }

    async fn join(&mut self, program: &Path, is_learner: bool) -> Index {
        let index = self.admit(program, is_learner).await;
        self.member(index).ready().await;
        self.announce();
        index
    }

    /// Adds a member and starts it, without waiting.
    pub(crate) async fn admit(&mut self, program: &Path, is_learner: bool) -> Index {
        let index = self.register(program, is_learner).await;
        self.member(index).launch();
        index
    }

    /// Adds a member and does not start it.
    pub(crate) async fn register(&mut self, program: &Path, is_learner: bool) -> Index {
        let through = self.through(&[]).await;
        let index = self.prepare(program).await;
        let peer_url = self.member(index).peer_url();
        let request = MemberAddRequest { peer_ur_ls: vec![peer_url.clone()], is_learner };
        let change = async || {
            within(ANSWER_LIMIT, ask::cluster(&through).await?.member_add(request.clone())).await.map(drop)
        };
        let is_there = |member: &Member| member.peer_ur_ls.contains(&peer_url);
        let members = settle(&through, change, |members| members.iter().any(is_there)).await;
        let mut initial = Vec::new();
        for member in members {
            // The list has no name for the new member until that member starts.
            let name = if is_there(&member) { self.member(index).name.clone() } else { member.name };
            initial.extend(member.peer_ur_ls.iter().map(|url| format!("{name}={url}")));
        }
        self.member(index).initial = (initial.join(","), "existing");
        index
    }

    /// Promotes a learner once it has caught up.
    pub(crate) async fn promote(&mut self, index: Index) {
        let id = self.id(index).await;
        let through = self.through(&[index]).await;
        let request = MemberPromoteRequest { id };
        let change = async || {
            within(ANSWER_LIMIT, ask::cluster(&through).await?.member_promote(request)).await.map(drop)
        };
        let votes = |member: &Member| member.id == id && !member.is_learner;
        settle(&through, change, |members| members.iter().any(votes)).await;
    }

    /// Removes a member. Waits for its process, if running, to exit.
    pub(crate) async fn remove(&mut self, index: Index) -> Removed {
        let id = self.id(index).await;
        let through = self.through(&[index]).await;
        let request = MemberRemoveRequest { id };
        let change = async || {
            within(ANSWER_LIMIT, ask::cluster(&through).await?.member_remove(request)).await.map(drop)
        };
        settle(&through, change, |members| members.iter().all(|member| member.id != id)).await;
        let member = self.member(index);
        if member.is_running() {
            member.end().await;
        }
        Removed(self.discard(index))
    }

    /// Gives a stopped member other addresses, and tells the cluster.
    pub(crate) async fn relocate(&mut self, index: Index) {
        let id = self.id(index).await;
        let through = self.through(&[index]).await;
        self.member(index).relocate().await;
        self.member(index).initial.0 = self.initial_cluster();
        let request = MemberUpdateRequest { id, peer_ur_ls: vec![self.member(index).peer_url()] };
        let change = async || {
            within(ANSWER_LIMIT, ask::cluster(&through).await?.member_update(request.clone())).await.map(drop)
        };
        let has_moved = |member: &Member| member.peer_ur_ls == request.peer_ur_ls;
        settle(&through, change, |members| members.iter().any(has_moved)).await;
    }

    /// Makes this member the leader.
    pub(crate) async fn move_leader(&mut self, to: Index) {
        let target = self.member(to).url();
        let target_id = ask_until(|| ask::status(&target)).await.header.map_or(0, |header| header.member_id);
        let end = Instant::now() + LIMIT;
        loop {
            let leader = self.leader().await;
            if leader == to {
                return;
            }
            let url = self.member(leader).url();
            let request = MoveLeaderRequest { target_id };
            let moved =
                async { within(ANSWER_LIMIT, ask::maintenance(&url).await?.move_leader(request)).await };
            // Another member may lead by now, or the transfer may have taken too long: look again.
            let moved = moved.await;
            assert!(Instant::now() < end, "the leader has not moved after {LIMIT:?}: {moved:?}");
        }
    }

    /// The id of a member.
    pub(crate) async fn id(&mut self, index: Index) -> u64 {
        let through = self.through(&[]).await;
        let peer_url = self.member(index).peer_url();
        let members = ask_until(|| ask::members(&through, true)).await;
        let member = members.into_iter().find(|member| member.peer_ur_ls.contains(&peer_url));
        member.expect("the cluster knows its member").id
    }

    /// The cluster version.
    pub(crate) async fn version(&mut self) -> String {
        let leader = self.leader().await;
        self.member(leader).cluster_version()
    }

    /// Waits until a new cluster has its version: etcd says 3.0.0 until its leader has asked all members.
    pub(crate) async fn version_is_decided(&mut self) {
        let is_decided = poll::until_async(LIMIT, POLL, async || {
            !matches!(self.version().await.as_str(), "not_decided" | "3.0.0")
        })
        .await;
        assert!(is_decided, "the cluster has no version after {LIMIT:?}");
    }

    /// The URL of the leader; of another voter if the leader is one of `not`.
    async fn through(&mut self, not: &[Index]) -> String {
        let leader = self.leader().await;
        if !not.contains(&leader) {
            return self.member(leader).url();
        }
        for index in self.others(not) {
            let url = self.member(index).url();
            if ask::status(&url).await.is_ok_and(|status| !status.is_learner) {
                return url;
            }
        }
        panic!("no voter is there to ask");
    }
}

/// Retries a change until the member list shows it, and returns that list. The cluster may refuse it at
/// first, and a request whose response is lost may still commit.
async fn settle(
    through: &str,
    change: impl AsyncFn() -> Result<(), Status>,
    is_done: impl Fn(&[Member]) -> bool,
) -> Vec<Member> {
    let settled = poll::retry_async(LIMIT, POLL, async || {
        let changed = change().await;
        // Serializable: a cluster of two has no quorum until the second member starts.
        let members = ask_until(|| ask::members(through, false)).await;
        if is_done(&members) { Ok(members) } else { Err(changed) }
    });
    settled.await.unwrap_or_else(|changed| panic!("the change is not done after {LIMIT:?}: {changed:?}"))
}
