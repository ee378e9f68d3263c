//! A second cluster on the same network. It takes over former addresses of the first, and still dials some of
//! its present ones.
//!
//! Only its reports are modelled: an application to it is a violation already.

use crate::world::World;
use oxetcd_autopilot::{Answer, DEFAULT_TOKEN, Listed, Report, Running};
use oxetcd_sim::Random;

pub(crate) const CLUSTER_ID: u64 = 2;

pub(crate) struct Neighbour {
    /// Empty if it runs without autopilot.
    token: &'static str,
    /// The first one leads.
    live: Vec<Listed>,
    /// Dead members, whose names and addresses hosts of the first cluster have now.
    dead: Vec<Listed>,
}

impl Neighbour {
    pub(crate) fn new(random: &mut Random) -> Neighbour {
        let token = random.pick(&["theirs", DEFAULT_TOKEN, DEFAULT_TOKEN, ""]).unwrap();
        Neighbour { token, live: vec![listed(2, "leader", "http://neighbour")], dead: Vec::new() }
    }

    pub(crate) fn report(&self, url: &String) -> Option<Report> {
        let own = self.live.iter().find(|member| member.peer_urls.contains(url))?;
        let list = Running {
            cluster_id: CLUSTER_ID,
            members: [&self.live[..], &self.dead].concat(),
            ..Running::default()
        };
        if self.token.is_empty() {
            return Some(Report { running: Some(list), ..Report::default() });
        }
        let running = Some(Running { is_leader: *own == self.live[0], may_change: true, ..list });
        let Listed { id, name, peer_urls, .. } = own.clone();
        Some(Report { id, name, peer_urls, token: self.token.to_owned(), waiting: None, running })
    }

    pub(crate) fn dialers_of(&self, url: &String) -> Vec<String> {
        let is_dialed = self.dead.iter().any(|member| member.peer_urls.contains(url));
        self.live.iter().filter(|_| is_dialed).flat_map(|member| member.peer_urls.clone()).collect()
    }

    /// Whether the cluster token fails to distinguish the neighbour from a cluster with `token`.
    fn is_doubtful(&self, token: &str) -> bool {
        self.token.is_empty() || self.token == token
    }

    /// Whether the neighbour's leader is among `answers` and lists `name` at `url`, while `token` does not
    /// distinguish the clusters.
    pub(crate) fn is_doubtful_dialer(
        &self,
        token: &str,
        name: &str,
        url: &String,
        answers: &[Answer],
    ) -> bool {
        let leader = answers.iter().find(|answer| self.live[0].peer_urls.contains(&answer.url));
        let mut members =
            leader.iter().flat_map(|answer| &answer.report.running).flat_map(|list| &list.members);
        self.is_doubtful(token) && members.any(|member| member.name == name && member.peer_urls.contains(url))
    }
}

impl World {
    /// Host `at` turns out to have the name and address of a dead neighbour, or `--initial-cluster` has a
    /// wrong address for it.
    pub(crate) fn reuse_address(&mut self, at: usize) {
        let name = self.hosts[at].name.clone();
        let url = self.hosts[at].url.clone();
        if self.random.chance(700) {
            self.neighbour.dead.retain(|member| member.name != name);
            self.neighbour.dead.push(listed(100 + 2 * at as u64, &name, &url));
        } else if self.seeds.insert(format!("http://typo-{at}"), Some(name)).is_none() {
            self.give_away(format!("http://typo-{at}"));
        }
    }

    /// Starts a neighbour member at `url`. It takes the seed's name from `--initial-cluster` if the token
    /// distinguishes the two clusters.
    pub(crate) fn give_away(&mut self, url: String) {
        let id = 1000 + 2 * self.neighbour.live.len() as u64;
        let name =
            self.seeds.get(&url).cloned().flatten().filter(|_| !self.neighbour.is_doubtful(self.token));
        // Any other neighbour at a seed's URL would block the bootstrap until an operator intervenes.
        if name.is_some() || self.is_bootstrapped() {
            self.neighbour.live.push(listed(id, &name.unwrap_or(format!("n{id}")), &url));
        }
    }

    /// Stops the neighbour's dials if they would prevent a bootstrap, as if it had located its dead members
    /// elsewhere. Harmless dials continue.
    pub(crate) fn end_doubtful_dials(&mut self) {
        if self.neighbour.is_doubtful(self.token) {
            for member in &mut self.neighbour.dead {
                member.peer_urls = vec!["http://elsewhere".to_owned()];
            }
        }
    }
}

fn listed(id: u64, name: &str, url: &str) -> Listed {
    Listed { id, name: name.to_owned(), peer_urls: vec![url.to_owned()], is_learner: false, has_served: true }
}
