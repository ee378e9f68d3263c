//! A cluster for tests, and its faults.

use super::{
    member::TestMember,
    network::{Faults, Link},
};
use futures::future::try_join_all;
use oxetcd_api::LeaseId;
use oxetcd_node::{Context, Node};
use std::{io, time::Duration};
use tokio::time::{Instant, sleep};

const LEADER_TIMEOUT: Duration = Duration::from_secs(60);
const LEADER_POLL: Duration = Duration::from_millis(10);

/// A cluster in this process, for testing how a program copes with faults. Any etcd client can connect to it.
///
/// Methods name a member by its index in [`members`](TestCluster::members), and panic if there is none.
/// Faults last until [`restart`](TestCluster::restart) or [`heal`](TestCluster::heal).
///
/// The [crate's front page](crate#test-against-a-cluster) has an example.
#[derive(Debug)]
#[non_exhaustive]
pub struct TestCluster {
    /// The members, killed ones included. Remove one and drop it to lose it for good.
    pub members: Vec<TestMember>,
}

impl TestCluster {
    /// Starts `size` members, and resolves when all of them serve.
    ///
    /// # Errors
    /// As [`TestMember::start`].
    pub async fn start(size: usize) -> io::Result<TestCluster> {
        TestCluster::with_flags(size, &[]).await
    }

    /// As [`TestCluster::start`], with more flags for every member.
    ///
    /// # Errors
    /// As [`TestMember::with_flags`].
    pub async fn with_flags(size: usize, flags: &[&str]) -> io::Result<TestCluster> {
        Ok(TestCluster { members: TestMember::bootstrap(size, flags).await? })
    }

    /// The client URL of each member.
    pub fn client_urls(&self) -> Vec<&str> {
        self.members.iter().map(TestMember::client_url).collect()
    }

    /// Waits until a majority follows a leader that it can reach, and returns the leader's index.
    ///
    /// # Errors
    /// When there is none within a minute.
    pub async fn leader(&self) -> io::Result<usize> {
        Ok(self.wait_for_leader().await?.0)
    }

    /// Stops a member without transferring leadership or finishing requests. Its connections break, and its
    /// ports refuse new ones. It keeps its data and URLs.
    pub fn kill(&mut self, index: usize) {
        self.members[index].running = None;
    }

    /// Starts killed members again, and resolves when they serve. That takes a majority, so name enough of
    /// them at once.
    ///
    /// # Errors
    /// As [`TestMember::start`].
    pub async fn restart(&mut self, indexes: &[usize]) -> io::Result<()> {
        let numbers: Vec<_> = indexes.iter().map(|index| self.members[*index].number).collect();
        let named = self.members.iter_mut().filter(|member| numbers.contains(&member.number));
        try_join_all(named.map(TestMember::launch)).await.map(drop)
    }

    /// Cuts all raft traffic between these members and the others, instead of any earlier partition. Clients
    /// still reach every member, and a follower forwards lease renewals until it misses its leader.
    pub fn partition(&self, indexes: &[usize]) {
        let apart = indexes.iter().map(|index| self.members[*index].number).collect();
        self.change(|faults| faults.apart = apart);
    }

    /// Holds a member's traffic with clients and peers, as if it hung. Connections stay open, and nothing is
    /// lost: a request that has timed out may still be applied after [`heal`](TestCluster::heal).
    pub fn hold(&self, index: usize) {
        self.change(|faults| _ = faults.held.insert(self.members[index].number));
    }

    /// Ends the partition, and delivers all held traffic.
    pub fn heal(&self) {
        self.change(|faults| *faults = Faults::default());
    }

    /// Ends a lease now, as if its TTL had run out: its keys are deleted, and renewals report a TTL of 0.
    ///
    /// # Errors
    /// When there is no such lease, or no leader.
    pub async fn expire_lease(&self, lease: LeaseId) -> io::Result<()> {
        let (_, node) = self.wait_for_leader().await?;
        node.leases().revoke(&Context::trusted(), lease).await.map(drop).map_err(io::Error::other)
    }

    fn change(&self, change: impl FnOnce(&mut Faults)) {
        if let Some(member) = self.members.first() {
            member.network.faults.send_modify(change);
        }
    }

    async fn wait_for_leader(&self) -> io::Result<(usize, &Node)> {
        let deadline = Instant::now() + LEADER_TIMEOUT;
        while Instant::now() < deadline {
            let mut nodes =
                self.members.iter().enumerate().filter_map(|(index, member)| Some((index, node_of(member)?)));
            if let Some(leader) = nodes.find(|(index, node)| self.leads(&self.members[*index], node)) {
                return Ok(leader);
            }
            sleep(LEADER_POLL).await;
        }
        Err(io::Error::new(io::ErrorKind::TimedOut, "no leader: a majority must run and be connected"))
    }

    fn leads(&self, candidate: &TestMember, node: &Node) -> bool {
        let id = node.member_id();
        let faults = candidate.network.faults.borrow();
        let follows = |member: &&TestMember| {
            let link = Link { from: Some(member.number), to: candidate.number };
            !faults.cuts(link)
                && !faults.holds(link)
                && node_of(member).is_some_and(|node| node.progress().leader == Some(id))
        };
        follows(&candidate)
            && self.members.iter().filter(follows).count() > candidate.network.peer_urls.len() / 2
    }
}

fn node_of(member: &TestMember) -> Option<&Node> {
    member.running.as_ref().map(|member| &member.node)
}
