//! The autopilot loop of a running member. In each round the member announces its peer URLs if they have
//! changed. The leader also collects the other processes' reports, and carries out the action that the
//! [`Reconciler`] chooses.

use super::{
    Autopilot, WaitLog, listed, listed_initial_members, member, record_action, sorted,
    survey::{call, seeds, survey},
};
use futures::future::join_all;
use oxetcd_autopilot::{Action, Answer, Limits, NoPlace, Progress, Reconciler, Report, Round, Running};
use oxetcd_config::{Config, Url};
use oxetcd_hooks::Timer;
use oxetcd_machine::{MemberChange, MemberId};
use oxetcd_node::{Error, Host};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant},
};

/// The pause between two rounds. A healthy member's replication lag is shorter than this.
const PAUSE: Duration = Duration::from_secs(1);
/// How often the leader repeats its warning that it would be unable to replace a member.
const NO_PLACE_INTERVAL: Duration = Duration::from_secs(3600);

impl Autopilot {
    /// This member's report.
    pub(crate) fn report(&self) -> Report {
        Report {
            id: self.host.node().member_id().get(),
            name: self.config.member.name.clone(),
            peer_urls: sorted(&self.config.cluster.advertise_peer),
            token: self.config.cluster.token.clone(),
            waiting: None,
            running: Some(self.state()),
        }
    }

    /// Records the comma-separated peer URLs of a process that wants to join or has moved.
    pub(crate) fn called_by(&self, urls: &str) {
        self.callers.lock().add(urls);
    }

    fn state(&self) -> Running {
        let machine = self.host.machine();
        let progress = self.host.node().progress();
        let fitness = self.host.fitness();
        Running {
            cluster_id: self.host.node().cluster_id().get(),
            members: machine.members().list().iter().map(listed).collect(),
            removed: machine.members().removed().into_iter().map(MemberId::get).collect(),
            connected: self.host.connected().into_iter().map(MemberId::get).collect(),
            is_leader: progress.leader == Some(self.host.node().member_id()),
            may_change: may_change(&self.config, machine.auth().is_enabled()),
            hold: self.hold.lock().clone(),
            applied: progress.applied,
            data_bytes: self.host.database_bytes(),
            priority: self.settings.leader_priority,
            sync_ms: fitness.sync_ms,
            is_demoted: fitness.is_demoted,
            is_replica: self.config.cluster.is_replica,
        }
    }

    /// Runs rounds until the member begins to stop.
    pub(crate) async fn run(self: Arc<Self>) {
        self.host.stopping().run_until_cancelled(self.rounds()).await;
    }

    async fn rounds(&self) {
        let remove_after = self.settings.remove_after;
        let founders = listed_initial_members(&self.settings, &self.config).map_or(0, |names| names.len());
        let limits = Limits { max_learners: self.config.cluster.max_learners, remove_after, founders };
        let mut warned_at = None;
        let mut term = 0;
        let mut reconciler = Reconciler::new(limits);
        let mut log = WaitLog::default();
        loop {
            tokio::time::sleep(Timer::AutopilotRound.cap(PAUSE)).await;
            let (leader, current_term) = self.host.leader();
            let own = self.state();
            let mut urls = BTreeSet::from_iter(self.callers.lock().urls());
            self.announce_move(&own).await;
            let mut hold = String::new();
            let mut no_place = None;
            if leader == Some(self.host.node().member_id()) {
                if std::mem::replace(&mut term, current_term) != current_term {
                    reconciler = Reconciler::new(limits);
                }
                urls.extend(self.report().urls().cloned());
                let (answers, _) = survey(self.host.peer_client(), &urls).await;
                let now = self.began.elapsed();
                let id = self.host.node().member_id().get();
                let progress = progress(&self.host).await;
                let round = Round { now, id, own: &own, progress: &progress, answers: &answers };
                let decided = reconciler.decide(&round);
                no_place = reconciler.warning(&round);
                warn_of(no_place, &mut warned_at);
                match decided {
                    Ok(Some(action)) => hold = self.act(term, &own, action).await,
                    Ok(None) => {}
                    Err(cause) => hold = cause.to_string(),
                }
            } else if leader.is_none() {
                redirect(&self.host, &own, &survey(self.host.peer_client(), &urls).await.0);
            } else if let Some(leader) = leader
                && self.host.node().is_learner()
            {
                self.ask_leader(&own, leader).await;
            }
            self.metrics.lacks_peer_auth.set((!own.may_change).into());
            self.metrics.lacks_learner_place.set(no_place.is_some().into());
            self.hold.lock().clone_from(&hold);
            log.set(hold, &self.metrics);
        }
    }

    /// Finds out whether this learner can expect its promotion.
    async fn ask_leader(&self, own: &Running, leader: MemberId) {
        let urls = own.member(leader.get()).into_iter().flat_map(|leader| leader.peer_urls.clone()).collect();
        if let Some(answer) = survey(self.host.peer_client(), &urls).await.0.first() {
            self.leader_promotes.store(answer.report.promotes(), Ordering::Relaxed);
        }
    }

    /// Announces this member's advertised peer URLs to all other members, unless the member list has them.
    async fn announce_move(&self, own: &Running) {
        let id = self.host.node().member_id().get();
        let own_urls = sorted(&self.config.cluster.advertise_peer);
        if own.lists_at(id, &own_urls) {
            self.answers_where_listed.store(false, Ordering::Relaxed);
        } else {
            let mut urls = BTreeSet::from_iter(seeds(&self.config).await.into_keys());
            urls.extend(own.members.iter().flat_map(|member| member.peer_urls.clone()));
            urls.extend(self.callers.lock().urls());
            // The leader may be missing from this member's list.
            let (answers, _) = survey(self.host.peer_client(), &urls).await;
            let is_own = |answer: &Answer| {
                let is_listed = own.member(id).is_some_and(|its| its.peer_urls.contains(&answer.url));
                is_listed && answer.report.id == id && answer.report.peer_urls == own_urls
            };
            self.answers_where_listed.store(answers.iter().any(is_own), Ordering::Relaxed);
            let urls: BTreeSet<&String> =
                answers.iter().flat_map(|answer| answer.report.urls().chain([&answer.url])).collect();
            join_all(
                urls.iter()
                    .map(|url| call(self.host.peer_client(), url, self.host.node().cluster_id(), &own_urls)),
            )
            .await;
        }
    }

    /// Carries out an action that was decided in `term` on the state `own`. Returns why it failed, or else an
    /// empty string.
    async fn act(&self, term: u64, own: &Running, action: Action) -> String {
        #[cfg(feature = "failpoints")]
        oxetcd_node::failpoint("beforeAutopilotAction").await;
        let (kind, id, reason) = describe(&action);
        let acted = tokio::time::timeout(self.host.node().limits().request_timeout, async {
            self.host.read_barrier().await?;
            if self.host.leader().1 != term || self.state().members != own.members {
                return Ok(());
            }
            self.carry_out(action).await?;
            record_action(&self.metrics, kind, MemberId::new(id), &reason);
            Ok(())
        });
        let failed = acted.await.unwrap_or(Err(Error::Timeout)).err();
        failed
            .map(|error| format!("the action {kind} on member {id:x} has failed: {error}"))
            .unwrap_or_default()
    }

    async fn carry_out(&self, action: Action) -> Result<(), Error> {
        let change = match action {
            Action::Add(learner) => MemberChange::Add(member(learner)),
            Action::Promote(id) => MemberChange::Promote(MemberId::new(id)),
            Action::Replace(id) | Action::RemoveSilent(id) => MemberChange::Remove(MemberId::new(id)),
            Action::Move(id, peer_urls) => MemberChange::Update { id: MemberId::new(id), peer_urls },
            Action::Transfer(to, _) => return self.host.transfer_leadership(MemberId::new(to)).await,
        };
        self.host.change_members(change).await
    }
}

/// Logs `warning` when its condition begins, and then at intervals while the condition lasts.
fn warn_of(warning: Option<NoPlace>, warned_at: &mut Option<Instant>) {
    warned_at.take_if(|at| warning.is_none() || at.elapsed() >= NO_PLACE_INTERVAL);
    if let (Some(warning), None) = (warning, &warned_at) {
        tracing::warn!("{warning}");
        *warned_at = Some(Instant::now());
    }
}

/// Whether the security settings let autopilot change the membership. Whoever can join gets all data, so if
/// clients must authenticate, peers must too.
fn may_change(config: &Config, has_users: bool) -> bool {
    let client = &config.security.client;
    let peer = &config.security.peer;
    // Auto TLS accepts any certificate.
    let verifies_peers =
        peer.options.client_cert_auth && peer.options.trusted_ca_file.is_some() && !peer.auto_tls;
    !has_users && !client.options.asks_callers()
        || verifies_peers && config.listen.peer.iter().all(Url::is_tls)
}

async fn progress(host: &Host) -> BTreeMap<u64, Progress> {
    let members = host.node().cluster().replication().await.unwrap_or_default().progress.into_iter();
    let connected = host.connected();
    let of = |id: MemberId, matched| (id.get(), Progress { matched, is_connected: connected.contains(&id) });
    members.map(|member| of(member.id, member.matched)).collect()
}

/// Points the transport at the new URLs of moved members. If all members have moved, they could otherwise
/// never elect the leader that would update the member list.
fn redirect(host: &Host, own: &Running, answers: &[Answer]) {
    for Answer { report, .. } in answers.iter().filter(|answer| answer.is_direct()) {
        let is_member = report.running.as_ref().is_some_and(|seen| seen.cluster_id == own.cluster_id);
        if is_member && !host.connected().contains(&MemberId::new(report.id)) {
            host.node().cluster().transport().update(report.id, &report.peer_urls);
        }
    }
}

/// An action's label, its member and its reason.
fn describe(action: &Action) -> (&'static str, u64, String) {
    match action {
        Action::Add(new) => {
            ("add", new.id, format!("{} at {} has applied", new.name, new.peer_urls.join(",")))
        }
        Action::Promote(id) => ("promote", *id, "the learner has kept up".to_owned()),
        Action::Replace(id) => {
            ("replace", *id, "it is back without usable data, and joins under a new id".to_owned())
        }
        Action::RemoveSilent(id) => {
            ("remove_silent", *id, "it is silent, and another member has taken its place".to_owned())
        }
        Action::Move(id, urls) => ("move", *id, format!("it now runs at {}", urls.join(","))),
        Action::Transfer(id, cause) => ("priority", *id, cause.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn with_client_auth_membership_changes_need_peer_auth() -> Result<(), oxetcd_config::ConfigError> {
        const TLS: &str = "--listen-peer-urls=https://127.0.0.1:1 --peer-client-cert-auth";
        for (flags, has_users, expected) in [
            ("--name=a".to_owned(), false, true),
            ("--name=a".to_owned(), true, false),
            ("--client-cert-auth".to_owned(), false, false),
            ("--trusted-ca-file=ca".to_owned(), false, false),
            (format!("{TLS} --peer-trusted-ca-file=ca"), true, true),
            (format!("{TLS} --peer-trusted-ca-file=ca --peer-auto-tls"), true, false),
            ("--peer-client-cert-auth --peer-trusted-ca-file=ca".to_owned(), true, false),
        ] {
            assert_eq!(may_change(&Config::parse_flags(flags.split(' '))?, has_users), expected, "{flags}");
        }
        Ok(())
    }
}
