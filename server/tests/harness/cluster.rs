//! A cluster on loopback: its members, the network between them, and operations on them.

use super::{
    ask,
    load::{Endpoints, Load, THINK},
    member::{LIMIT, Member},
    network::{Fault, Index, Network},
};
pub(crate) use oxetcd_testkit::is_ours;
use oxetcd_testkit::{SLOT_COUNT, initial_cluster, poll, server_program};
use std::{
    fs,
    path::{Path, PathBuf},
    sync::LazyLock,
    time::Duration,
};
use tempfile::TempDir;
use tokio::sync::{Semaphore, SemaphorePermit, watch};

const POLL: Duration = Duration::from_millis(50);

/// Each running cluster holds at least one.
static SLOTS: LazyLock<Semaphore> = LazyLock::new(|| Semaphore::new(*SLOT_COUNT));

/// An unoptimised member on a busy machine can stall for the default second. Later flags override this one.
pub(crate) const LONG_ELECTION_TIMEOUT: &str = "--election-timeout=5000";

pub(crate) fn program() -> PathBuf {
    server_program().to_owned()
}

/// [`is_ours`], and skips the calling test if not.
pub(crate) fn require_ours() -> bool {
    if !is_ours() {
        oxetcd_testkit::skip("OXETCD_SERVER_PROGRAM selects another server");
    }
    is_ours()
}

/// Copies a directory recursively.
pub(crate) fn copy_dir(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("a folder can be made");
    for entry in fs::read_dir(from).expect("a folder") {
        let entry = entry.expect("readable");
        let target = to.join(entry.file_name());
        if entry.file_type().expect("readable").is_dir() {
            copy_dir(&entry.path(), &target);
        } else {
            fs::copy(entry.path(), target).expect("a file can be copied");
        }
    }
}

/// A running cluster. Dropping it kills its processes and deletes its data.
pub(crate) struct Cluster {
    pub(super) members: Vec<Member>,
    pub(crate) network: Network,
    pub(super) dir: TempDir,
    pub(super) flags: Vec<String>,
    /// The environment of new members.
    env: Vec<(&'static str, String)>,
    pub(super) next_index: Index,
    pub(super) endpoints: watch::Sender<Vec<String>>,
    _slots: SemaphorePermit<'static>,
}

impl Cluster {
    /// Starts a cluster of the program under test.
    pub(crate) async fn start(size: usize) -> Cluster {
        Cluster::start_with(&program(), size, &[]).await
    }

    /// Starts a cluster of some program, with more flags for every member.
    pub(crate) async fn start_with(program: &Path, size: usize, flags: &[&str]) -> Cluster {
        Cluster::start_each(program, &vec![flags; size]).await
    }

    /// Starts a cluster whose members have flags of their own.
    pub(crate) async fn start_each(program: &Path, flags_of_members: &[&[&str]]) -> Cluster {
        Cluster::start_in_slots(1, program, flags_of_members).await
    }

    /// Starts a cluster with a long election timeout, for tests that do not retry their calls.
    ///
    /// The first election does not wait for the timeout, but replacing a failed leader does.
    pub(crate) async fn start_steady(size: usize, flags: &[&str]) -> Cluster {
        Cluster::start_with(&program(), size, &[&[LONG_ELECTION_TIMEOUT], flags].concat()).await
    }

    /// [`Cluster::start`] with no other cluster beside it, for tests that an unplanned election would fail.
    pub(crate) async fn start_alone(size: usize) -> Cluster {
        Cluster::start_alone_with(size, &[]).await
    }

    /// [`Cluster::start_alone`], with more flags for every member.
    pub(crate) async fn start_alone_with(size: usize, flags: &[&str]) -> Cluster {
        let flags = [&[LONG_ELECTION_TIMEOUT], flags].concat();
        Cluster::start_in_slots(*SLOT_COUNT as u32, &program(), &vec![&flags[..]; size]).await
    }

    /// [`Cluster::planned`] with no other cluster beside it, and with more flags for every member.
    pub(crate) async fn planned_alone_with(size: usize, flags: &[&str]) -> Cluster {
        Cluster::plan(*SLOT_COUNT as u32, &program(), &vec![flags; size]).await
    }

    /// Starts a cluster with lower thresholds, given as for `OXETCD_LIMITS`.
    pub(crate) async fn start_limited(size: usize, limits: &str, flags: &[&str]) -> Cluster {
        let mut cluster = Cluster::plan(1, &program(), &vec![flags; size]).await;
        cluster.set_env("OXETCD_LIMITS", limits);
        cluster.launch_all().await;
        cluster
    }

    /// Sets a variable for all later starts, also of new members.
    pub(crate) fn set_env(&mut self, name: &'static str, value: &str) {
        for env in self.members.iter_mut().map(|member| &mut member.env).chain([&mut self.env]) {
            env.push((name, value.to_owned()));
        }
    }

    /// Starts all members, and waits until they serve.
    pub(crate) async fn launch_all(&mut self) {
        for member in &mut self.members {
            member.launch();
        }
        for member in &mut self.members {
            member.ready().await;
        }
    }

    /// A new cluster whose members are not launched yet.
    pub(crate) async fn planned(size: usize) -> Cluster {
        Cluster::planned_with(&program(), size).await
    }

    /// [`Cluster::planned`] for some program.
    pub(crate) async fn planned_with(program: &Path, size: usize) -> Cluster {
        Cluster::plan(1, program, &vec![&[][..]; size]).await
    }

    async fn start_in_slots(slots: u32, program: &Path, flags_of_members: &[&[&str]]) -> Cluster {
        let mut cluster = Cluster::plan(slots, program, flags_of_members).await;
        cluster.launch_all().await;
        // Tests move another program's cluster to ours and back, and only a decided version keeps the way
        // back open.
        if program != self::program() {
            cluster.version_is_decided().await;
        }
        cluster
    }

    async fn plan(slots: u32, program: &Path, flags_of_members: &[&[&str]]) -> Cluster {
        let slots = SLOTS.acquire_many(slots).await.expect("the semaphore is never closed");
        let mut cluster = Cluster {
            members: Vec::new(),
            network: Network::new(),
            dir: TempDir::with_prefix("oxetcd-cluster-").expect("a folder"),
            flags: Vec::new(),
            env: Vec::new(),
            next_index: 0,
            endpoints: watch::Sender::default(),
            _slots: slots,
        };
        for flags in flags_of_members {
            cluster.flags_of_new_members(flags);
            cluster.prepare(program).await;
        }
        cluster.same_initial_cluster();
        cluster.announce();
        cluster
    }

    /// `--initial-cluster` for the current members.
    pub(crate) fn initial_cluster(&self) -> String {
        initial_cluster(self.members.iter().map(|member| &**member))
    }

    /// Gives all members the `--initial-cluster` that lists their current addresses.
    pub(crate) fn same_initial_cluster(&mut self) {
        let initial = self.initial_cluster();
        for member in &mut self.members {
            member.initial.0.clone_from(&initial);
        }
    }

    /// A member that is not started yet.
    pub(crate) async fn prepare(&mut self, program: &Path) -> Index {
        let index = self.next_index;
        self.next_index += 1;
        let mut member = Member::new(index, self.dir.path(), program, &self.network).await;
        member.flags.clone_from(&self.flags);
        member.env.clone_from(&self.env);
        self.members.push(member);
        index
    }

    /// More flags for members that are added from now on.
    pub(crate) fn flags_of_new_members(&mut self, flags: &[&str]) {
        self.flags = flags.iter().map(|flag| (*flag).to_owned()).collect();
    }

    /// Clients that read and write through whatever members there are.
    pub(crate) fn load(&self) -> Load {
        self.paced_load(THINK)
    }

    /// The same, with this pause between the calls of each client.
    pub(crate) fn paced_load(&self, think: Duration) -> Load {
        let endpoints: Endpoints = self.endpoints.subscribe();
        Load::start(&endpoints, think, "register")
    }

    /// Publishes the members' client URLs to the load.
    pub(super) fn announce(&self) {
        self.endpoints.send_replace(self.members.iter().map(|member| member.url()).collect());
    }

    /// The members by number.
    pub(crate) fn indices(&self) -> Vec<Index> {
        self.members.iter().map(|member| member.index).collect()
    }

    pub(crate) fn member(&mut self, index: Index) -> &mut Member {
        let member = self.members.iter_mut().find(|member| member.index == index);
        member.expect("a member of this cluster")
    }

    pub(crate) fn running_urls(&mut self) -> Vec<String> {
        let running = self.members.iter().filter(|member| member.is_running()).map(|member| member.url());
        running.collect()
    }

    /// All members but these.
    pub(crate) fn others(&self, than: &[Index]) -> Vec<Index> {
        let mut others = self.indices();
        others.retain(|index| !than.contains(index));
        others
    }

    /// SIGKILL.
    pub(crate) fn kill(&mut self, index: Index) {
        self.member(index).kill();
    }

    /// Starts a stopped member and waits until it serves.
    pub(crate) async fn restart(&mut self, index: Index) {
        self.member(index).launch();
        self.member(index).ready().await;
        self.announce();
    }

    /// A member that is not started yet, on the data of another one that is stopped, and at other addresses.
    pub(crate) async fn copy_of(&mut self, index: Index) -> Index {
        let program = self.member(index).program.clone();
        let initial = self.member(index).initial.clone();
        let copy = self.prepare(&program).await;
        copy_dir(&self.member(index).data_dir(), &self.member(copy).data_dir());
        self.member(copy).initial = initial;
        copy
    }

    /// Takes a member out of the test without a membership change.
    pub(crate) fn discard(&mut self, index: Index) -> Member {
        let at = self.members.iter().position(|member| member.index == index);
        let member = self.members.remove(at.expect("a member of this cluster"));
        self.announce();
        member
    }

    /// SIGKILL for all at once; waits until all serve again.
    pub(crate) async fn crash_and_restart_all(&mut self) {
        for member in &mut self.members {
            member.kill();
        }
        self.launch_all().await;
    }

    /// Restores all links.
    pub(crate) fn heal(&self) {
        self.network.heal();
    }

    /// Cuts a member off from all others, and them from it.
    pub(crate) fn isolate(&self, index: Index, fault: Fault) {
        self.network.split(&[index], &self.others(&[index]), fault);
    }

    /// Waits for a leader.
    pub(crate) async fn leader(&mut self) -> Index {
        let among = self.indices();
        self.leader_among(&among).await
    }

    /// Waits until one of these members is the leader.
    pub(crate) async fn leader_among(&mut self, among: &[Index]) -> Index {
        let leader = poll::retry_async(LIMIT, POLL, async || self.leads_now(among).await.ok_or(())).await;
        leader.unwrap_or_else(|()| panic!("none of {among:?} leads after {LIMIT:?}"))
    }

    /// The one of these members that reports itself leader, in the highest term if several do.
    pub(crate) async fn leads_now(&mut self, among: &[Index]) -> Option<Index> {
        let mut newest = None;
        for index in among {
            let member = self.member(*index);
            if !member.can_answer() {
                continue;
            }
            let Ok(status) = ask::status(&member.url()).await else { continue };
            let id = status.header.map_or(0, |header| header.member_id);
            if id == status.leader && newest.is_none_or(|(term, _)| term < status.raft_term) {
                newest = Some((status.raft_term, *index));
            }
        }
        newest.map(|(_, leader)| leader)
    }
}
