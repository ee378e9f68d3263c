//! The faults, and which losses of data a run allows.

use crate::world::{Disk, Host, Losses, Process, World};
use oxetcd_autopilot::Listed;

impl World {
    pub(crate) fn fault(&mut self, at: usize) {
        let longest_ms = self.random.pick(&[300, 300, 3000, 15_000]).unwrap();
        let until_ms = self.now_ms + self.random.below(longest_ms);
        let kind = self.random.below(12);
        let may_lose = self.may_lose(at);
        let may_move = self.may_move(at);
        if self.random.chance(100) {
            self.reuse_address(at);
        }
        // The operator has begun to change the token, at the last of several members.
        let is_last = at >= 2 && at + 1 == self.hosts.len() && self.is_bootstrapped();
        let host = &mut self.hosts[at];
        match kind {
            _ if matches!(host.process, Process::Removed) => return,
            0 if is_last && host.disk.log.is_some() => host.token = "changed",
            0 => {}
            // An operator has repaired the files.
            1 => host.disk.is_damaged = false,
            2..=4 if may_lose => {
                (host.disk, host.token, self.wipes) = (Disk::default(), self.token, self.wipes + 1)
            }
            5 if may_lose && host.disk.log.is_some() && host.disk.copies < 3 => host.disk.is_damaged = true,
            6 if may_move => {
                let former =
                    std::mem::replace(&mut host.url, format!("http://{}-{}", host.name, self.now_ms));
                self.seeds.extend((at < self.founders).then(|| (host.url.clone(), Some(host.name.clone()))));
                self.give_away(former);
            }
            7 => host.side = self.random.below(3),
            8 => {
                for host in &mut self.hosts {
                    host.side = 0;
                }
            }
            9 | 10 => host.stalled_until_ms = until_ms,
            11 => host.sync_ms = self.random.pick(&[5, 5, 150, 400]).unwrap(),
            _ => return,
        }
        if kind <= 6 {
            self.hosts[at].process = Process::Down { until_ms };
        }
        self.trace(at, || format!("fault {kind} until {until_ms}"));
    }

    /// Disks stay as they are.
    pub(crate) fn heal(&mut self) {
        self.is_healed = true;
        self.end_doubtful_dials();
        for host in &mut self.hosts {
            (host.side, host.stalled_until_ms) = (0, 0);
        }
    }

    /// The member lists that a process may still act on.
    fn lists(&self) -> impl Iterator<Item = &Vec<Listed>> {
        let disks =
            self.hosts.iter().filter(|host| !matches!(host.process, Process::Removed)).map(|host| &host.disk);
        disks.filter_map(|Disk { log, record, .. }| {
            log.as_ref().map(|log| &log.members).or(record.seat.as_ref().map(|seat| &seat.members))
        })
    }

    fn may_lose(&self, at: usize) -> bool {
        let others = || self.hosts.iter().enumerate().filter(|(other, _)| *other != at);
        let keeps = |(other, host): (usize, &Host)| other < self.founders && host.disk.record.cluster_id != 0;
        let is_bootstrapped = self.lists().next().is_some();
        let is_intact = |member: &&Listed| {
            others().any(|(_, host)| host.disk.record.id == member.id && !host.disk.is_damaged)
        };
        // A learner's promotion may have committed.
        let keeps_majority = |list: &Vec<Listed>| {
            list.iter().map(|member| member.id).chain([0]).all(|promoted| {
                let voters = || list.iter().filter(|member| !member.is_learner || member.id == promoted);
                voters().filter(is_intact).count() > voters().count() / 2
            })
        };
        match self.losses {
            Losses::None => false,
            Losses::Minority if !is_bootstrapped => self.wipes == 0 && self.founders > 2,
            Losses::Minority => others().any(keeps) && self.lists().all(keeps_majority),
            // The first founder's data may be lost as long as no other member has seen it.
            Losses::AllButOneInitialMember => {
                others().any(keeps) || self.oracle.applied.is_empty() || at == 0 && self.is_unseen()
            }
        }
    }

    /// Whether every founder has a log.
    pub(crate) fn is_bootstrapped(&self) -> bool {
        self.hosts[..self.founders].iter().all(|host| host.disk.log.is_some())
    }

    fn is_unseen(&self) -> bool {
        self.founders > 1 && self.hosts[1..].iter().all(|host| host.disk.record.cluster_id == 0)
    }

    /// Members that have both moved find each other only by a redirect, which is the host's job. So one moves
    /// at a time.
    fn may_move(&self, at: usize) -> bool {
        let is_known = |listed: &Listed| self.hosts.iter().any(|host| listed.peer_urls.contains(&host.url));
        self.member(at).is_some() && self.lists().flatten().all(is_known)
    }
}
