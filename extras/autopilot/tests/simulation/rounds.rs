//! The rounds of autopilot's host: requests for reports, and the step or action that follows from them.

use crate::{
    neighbour,
    world::{Check, Process, Sabotage, World},
};
use oxetcd_autopilot::{
    Action, Answer, Contacts, Limits, Progress, Reconciler, Report, Round, Running, Step, Wait, Waiting,
};
use oxetcd_consensus::replica::Input;
use oxetcd_leadership::{Handover, Successor};
use std::{collections::BTreeSet, time::Duration};

const TIMEOUT_MS: u64 = 2000;
const CALLER_LIFETIME_MS: u64 = 15_000;

/// A round, or the pause before the next.
#[derive(Default)]
pub(crate) struct Survey {
    is_open: bool,
    until_ms: u64,
    /// The URLs that have yet to get the request, and when they do.
    pending: Vec<(u64, String)>,
    answers: Vec<Answer>,
    /// A joiner's contacts when the round began.
    contacts: Contacts,
    /// A member's term and state when the round began.
    own: (u64, Running),
}

impl World {
    pub(crate) fn continue_round(&mut self, at: usize) -> Check {
        let now_ms = self.now_ms;
        let mut survey = std::mem::take(&mut self.hosts[at].survey);
        for (_, url) in survey.pending.extract_if(.., |(due_ms, _)| *due_ms <= now_ms) {
            match self.ask(at, &url) {
                Some(report) => survey.answers.push(Answer { url, report }),
                None if self.random.chance(150) => survey.until_ms = survey.until_ms.max(now_ms + TIMEOUT_MS),
                None => {}
            }
        }
        if survey.until_ms <= now_ms {
            survey = if survey.is_open { self.end_round(at, survey)? } else { self.begin_round(at) };
        }
        self.hosts[at].survey = survey;
        Ok(())
    }

    fn host_at(&self, from: usize, url: &String) -> Option<usize> {
        let to = self.hosts.iter().position(|host| host.url == *url)?;
        (self.reaches(from, to) && self.hosts[to].stalled_until_ms <= self.now_ms).then_some(to)
    }

    fn ask(&self, from: usize, url: &String) -> Option<Report> {
        self.neighbour.report(url).or_else(|| self.report(self.host_at(from, url)?))
    }

    pub(crate) fn report(&self, at: usize) -> Option<Report> {
        let host = &self.hosts[at];
        match &host.process {
            Process::Waiting(room) => Some(room.joiner.report()),
            Process::Running(member) => {
                let peers =
                    (0..self.hosts.len()).filter(|other| *other != at && self.is_connected(at, *other));
                let connected = peers.map(|other| self.hosts[other].ran).collect();
                let sync_ms = member.disk.sync_ms();
                let is_demoted = member.disk.is_demoted(self.now());
                let running = Some(Running {
                    priority: host.priority,
                    sync_ms,
                    is_demoted,
                    connected,
                    ..member.state.clone()
                });
                let name = host.name.clone();
                let peer_urls = vec![host.url.clone()];
                Some(Report {
                    id: member.id,
                    name,
                    peer_urls,
                    token: host.token.to_owned(),
                    running,
                    waiting: None,
                })
            }
            _ => None,
        }
    }

    fn now(&self) -> Duration {
        Duration::from_millis(self.now_ms)
    }

    fn call(&mut self, from: usize, url: &String) {
        let own = self.hosts[from].url.clone();
        let now_ms = self.now_ms;
        if let Some(Process::Running(member)) = self.host_at(from, url).map(|to| &mut self.hosts[to].process)
        {
            member.callers.retain(|(url, at_ms)| *url != own && at_ms + CALLER_LIFETIME_MS > now_ms);
            member.callers.push((own, now_ms));
        }
    }

    /// Notes who dials the joiner at host `at`, and returns its contacts.
    fn contacts(&mut self, at: usize) -> Contacts {
        let url = &self.hosts[at].url;
        let lists = |other: &usize| {
            self.member(*other)
                .is_some_and(|its| its.state.members.iter().any(|listed| listed.peer_urls.contains(url)))
        };
        let own = (0..self.hosts.len()).filter(lists).map(|other| self.hosts[other].url.clone());
        let dialers: Vec<String> = own.chain(self.neighbour.dialers_of(url)).collect();
        let now_ms = self.now_ms;
        let forever = self.sabotage == Some(Sabotage::DialsLast);
        let Process::Waiting(room) = &mut self.hosts[at].process else { return Contacts::default() };
        room.dialed_at_ms.extend(dialers.into_iter().map(|url| (url, now_ms)));
        room.dialed_at_ms.retain(|_, at_ms| forever || *at_ms + CALLER_LIFETIME_MS > now_ms);
        Contacts { seeds: self.seeds.clone(), dialers: room.dialed_at_ms.keys().cloned().collect() }
    }

    fn begin_round(&mut self, at: usize) -> Survey {
        let Some(report) = self.report(at) else { return Survey::default() };
        let contacts = self.contacts(at);
        let mut urls = BTreeSet::new();
        let mut own = Default::default();
        let sync_ms = self.hosts[at].sync_ms;
        if let Process::Waiting(room) = &self.hosts[at].process {
            urls = room.peer_finder.urls(&contacts, &room.joiner.record);
        } else if let Some(state) = &report.running {
            if !state.lists_at(report.id, &report.peer_urls) {
                let others: Vec<Report> =
                    self.seeds.keys().chain(report.urls()).filter_map(|url| self.ask(at, url)).collect();
                for url in others.iter().flat_map(Report::urls) {
                    self.call(at, url);
                }
            }
            let Process::Running(member) = &mut self.hosts[at].process else { unreachable!() };
            member.observe_sync(sync_ms);
            urls = report
                .urls()
                .chain(member.callers.iter().map(|(url, _)| url))
                .filter(|_| state.is_leader)
                .cloned()
                .collect();
            own = (member.replica.node().term(), state.clone());
        }
        let slowest_ms = if self.is_healed { 1 } else { self.random.pick(&[1, 1, 300, TIMEOUT_MS]).unwrap() };
        let pending =
            urls.into_iter().map(|url| (self.now_ms + self.random.below(slowest_ms), url)).collect();
        // A starved task decides on old answers.
        let starved_ms = if !self.is_healed && self.random.chance(60) { 5000 } else { 0 };
        Survey {
            is_open: true,
            until_ms: self.now_ms + slowest_ms + starved_ms,
            pending,
            answers: Vec::new(),
            contacts,
            own,
        }
    }

    fn end_round(&mut self, at: usize, mut survey: Survey) -> Result<Survey, String> {
        self.falsify(at, &mut survey);
        let pause_ms = match self.hosts[at].process {
            Process::Waiting(_) => self.decide_waiting(at, survey).map(|()| 200)?,
            Process::Running(_) if survey.own.1.is_leader => self.decide_leading(at, survey).map(|()| 900)?,
            _ => 900,
        };
        Ok(Survey { until_ms: self.now_ms + pause_ms, ..Survey::default() })
    }

    fn decide_waiting(&mut self, at: usize, Survey { answers, contacts, .. }: Survey) -> Check {
        let host = &mut self.hosts[at];
        let fresh_id = self.random.number() | 1;
        let Process::Waiting(room) = &mut host.process else { return Ok(()) };
        let mut record = room.joiner.record.clone();
        if self.sabotage == Some(Sabotage::TokenOutranksId) {
            record.cluster_id = 0;
        }
        let is_in_doubt = self.neighbour.is_doubtful_dialer(host.token, &host.name, &host.url, &answers);
        let findings = room.peer_finder.sift(&contacts, &record, answers);
        let now = Duration::from_millis(self.now_ms - room.began_ms);
        let step = room.joiner.decide(now, &findings, true, fresh_id);
        if matches!(step, Step::Apply { .. } | Step::Start) {
            host.disk.record = room.joiner.record.clone();
        }
        if host.disk.record.cluster_id == neighbour::CLUSTER_ID {
            return Err(format!("m{at} joins the other cluster"));
        }
        if matches!(step, Step::Wait(Wait::Operator { cluster_id: neighbour::CLUSTER_ID, .. })) {
            return Err(format!("m{at} advises a change of the other cluster"));
        }
        self.needs_token |= matches!(step, Step::Wait(Wait::Operator { .. }));
        if is_in_doubt && room.joiner.report().waiting.is_some_and(|its| its.first_initial_member != 0) {
            return Err(format!("m{at} agrees to bootstrap a cluster while it is dialed"));
        }
        self.trace(at, || format!("{step:?}"));
        self.record(at, &step);
        let host = &mut self.hosts[at];
        let until_ms = self.now_ms + self.random.below(600);
        match step {
            Step::Wait(_) => {}
            Step::Apply { url, .. } => self.call(at, &url),
            Step::Retry | Step::Stop(_) => host.process = Process::Down { until_ms },
            Step::Start => {
                host.process = Process::Down { until_ms };
                self.newest = self.random.chance(600).then_some(at);
                self.check_bootstrap(at)?;
                let disk = &mut self.hosts[at].disk;
                if let Some(old) = disk.log.take() {
                    (disk.copies, disk.is_damaged) = (disk.copies + 1, false);
                    self.oracle.sets_aside(old.id)?;
                }
            }
        }
        Ok(())
    }

    fn decide_leading(&mut self, at: usize, Survey { answers, own: (term, own), .. }: Survey) -> Check {
        let limits = match self.sabotage {
            Some(Sabotage::DeadVotersStay) => Limits { founders: usize::MAX, ..self.limits },
            Some(Sabotage::ThreeAreEnough) => Limits { founders: 1, ..self.limits },
            Some(Sabotage::LearnersAlwaysFit) => Limits { max_learners: usize::MAX, ..self.limits },
            _ => self.limits,
        };
        let now = self.now();
        let status = self.member(at).unwrap().replica.node().status();
        let of = |id, matched| match self.sabotage {
            Some(Sabotage::AllAreHealthy) => Progress { matched: u64::MAX, is_connected: true },
            _ => Progress {
                matched,
                is_connected: self.host_of(id).is_some_and(|other| self.is_connected(at, other)),
            },
        };
        let progress = status.progress.iter().map(|peer| (peer.id, of(peer.id, peer.matched))).collect();
        let Process::Running(member) = &mut self.hosts[at].process else { return Ok(()) };
        member.reconciler.take_if(|(its_term, _)| *its_term != term);
        let (_, reconciler) = member.reconciler.get_or_insert_with(|| (term, Reconciler::new(limits)));
        let round = Round { now, id: member.id, own: &own, progress: &progress, answers: &answers };
        let own_ms = member.disk.sustained_ms().unwrap_or(0);
        let decided = match member.slow_leader.decide(own_ms, &successors(&round)) {
            Some((to, cause)) => Ok(Some(Action::Transfer(to, cause))),
            None => reconciler.decide(&round),
        };
        self.oracle.has_warned |= reconciler.warning(&round).is_some();
        if let Ok(Some(action)) = &decided {
            if matches!(action, Action::Transfer(_, Handover::SlowDisk { .. })) {
                member.disk.demote(now);
            }
            member.confirming = Some((self.now_ms, action.clone(), term, own.members.clone()));
            member.inbox.push(Input::Read(self.now_ms));
            self.record(at, action);
            self.check_action(&own, action)?;
        }
        self.trace(at, || format!("{decided:?}"));
        Ok(())
    }

    fn falsify(&self, at: usize, Survey { answers, contacts, own: (_, own), .. }: &mut Survey) {
        let Some(mine) = self.report(at) else { return };
        let lists = answers.iter_mut().filter_map(|answer| answer.report.running.as_mut());
        match (self.sabotage, &mine.waiting) {
            (Some(Sabotage::SilenceIsEmpty), Some(waiting)) => {
                for (id, host) in (1..).zip(&self.hosts[..self.founders]) {
                    let waiting =
                        Some(Waiting { is_empty: true, first_initial_member: mine.id, ..waiting.clone() });
                    let name = host.name.clone();
                    let peer_urls = vec![host.url.clone()];
                    if name != mine.name && answers.iter().all(|answer| answer.url != host.url) {
                        let report = Report { id, name, peer_urls, waiting, ..Report::default() };
                        answers.push(Answer { url: host.url.clone(), report });
                    }
                }
            }
            (Some(Sabotage::InitialMembersAgree), _) => {
                let others = answers.iter_mut().filter_map(|answer| answer.report.waiting.as_mut());
                for other in others {
                    other.first_initial_member = mine.id;
                }
            }
            (Some(Sabotage::ReuseId), _) => {
                for its in lists.flat_map(|list| &mut list.members) {
                    its.has_served = false;
                }
            }
            (Some(Sabotage::SetAsideAtOnce), Some(waiting)) => {
                let former =
                    lists.flat_map(|list| &mut list.members).filter(|its| its.id == waiting.former_id);
                for its in former {
                    (its.id, its.has_served) = (mine.id, false);
                }
            }
            (Some(Sabotage::TokensAgree), _) => {
                let others = answers.iter_mut().filter(|answer| !answer.report.token.is_empty());
                for answer in others {
                    answer.report.token.clone_from(&mine.token);
                }
            }
            (Some(Sabotage::MissingTokenIsOwn), _) => {
                let plain = answers.iter_mut().filter(|answer| answer.report.token.is_empty());
                for answer in plain {
                    answer.report.token.clone_from(&mine.token);
                }
            }
            (Some(Sabotage::SeedNamesAgree), _) => {
                for name in contacts.seeds.values_mut() {
                    *name = None;
                }
            }
            (Some(Sabotage::DialersAreSeeds), _) => {
                contacts.seeds.extend(contacts.dialers.iter().map(|url| (url.clone(), None)));
            }
            (Some(Sabotage::DialsAreIgnored), _) => contacts.dialers.clear(),
            (Some(Sabotage::AllAreHealthy), None) => answers.extend(own.members.iter().map(|listed| {
                let running = Some(Running { applied: u64::MAX, ..own.clone() });
                let report = Report { id: listed.id, running, ..Report::default() };
                Answer { url: listed.peer_urls[0].clone(), report }
            })),
            _ => {}
        }
    }
}

/// The voters that could relieve a slow leader.
fn successors(round: &Round<'_>) -> Vec<Successor> {
    let successor = |Answer { report, .. }: &Answer| {
        round.own.member(report.id).filter(|listed| !listed.is_learner)?;
        let state = report.running.as_ref().filter(|state| !state.is_demoted)?;
        Some(Successor { id: report.id, sync_ms: state.sync_ms?, round_trip_ms: 0, priority: state.priority })
    };
    round.answers.iter().filter_map(successor).collect()
}
