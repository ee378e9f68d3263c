//! The autopilot loop of a process without usable data, which runs until it can bootstrap or join a cluster.

use super::{
    MemberFiles, WaitLog,
    component::Callers,
    files::Stamp,
    initial_members, member, record_action, sorted,
    survey::{call, seeds, survey},
};
use crate::{AutopilotConfig, AutopilotMetrics, PATH, error::AutopilotError};
use http::{HeaderMap, StatusCode};
use oxetcd_autopilot::{Contacts, Identity, Joiner, PeerFinder, Record, Step, Stranger, Wait};
use oxetcd_config::Config;
use oxetcd_machine::{ClusterId, MemberId};
use oxetcd_node::{
    FatalError, MembershipError,
    joining::{Joining, PeerClient, ask_for_lists, check_versions, earlier_data, inherit_origin},
};
use oxetcd_transport::server::Text;
use parking_lot::Mutex;
use std::{
    mem::DropGuard,
    sync::Arc,
    time::{Duration, Instant},
};

/// The pause between two rounds.
const PAUSE: Duration = Duration::from_millis(250);

/// A process that waits for a cluster. Its peer listeners must serve [`PendingMember::answer_peer`] meanwhile.
pub struct PendingMember {
    files: MemberFiles,
    /// The fingerprint of the directories when they were inspected for the joiner.
    stamp: Stamp,
    /// Why its data is unusable, if it has any.
    fault: Option<String>,
    identity: Identity,
    joiner: Mutex<Joiner>,
    callers: Mutex<Callers>,
    log: Mutex<WaitLog>,
    metrics: AutopilotMetrics,
}

/// How a wait has ended.
pub enum Outcome {
    /// The member can open its data directory. Either the record holds its new ids and member list, and any
    /// old data is set aside, or the old data is to be tried again.
    Open,
    /// The data directory changed during the wait, and must be inspected again.
    DirectoryChanged,
}

/// The ids and the member list of the seat that autopilot has recorded. There is one only while the member's
/// log may still be incomplete.
pub fn joining(config: &Config) -> Result<Option<Joining>, FatalError> {
    let seat = MemberFiles::of(config).load()?.and_then(|record| record.seat);
    Ok(seat.map(|seat| Joining {
        member_id: MemberId::new(seat.id),
        cluster_id: ClusterId::new(seat.cluster_id),
        members: seat.members.into_iter().map(member).collect(),
        is_initial_member: seat.is_initial_member,
    }))
}

impl PendingMember {
    /// Creates the pending member; `None` if the member can open its data without waiting.
    pub fn enter(
        autopilot: &AutopilotConfig,
        config: &Config,
        metrics: &AutopilotMetrics,
    ) -> Result<Option<Arc<Self>>, FatalError> {
        let files = MemberFiles::of(config);
        let founders = initial_members(autopilot, config)?;
        let record = files.load()?;
        let has_log = files.has_log()?;
        let may_open = record.as_ref().map_or(has_log, |record| record.may_open(has_log));
        if may_open || config.member.force_new_cluster && has_log {
            return Ok(None);
        }
        let mut found = files.inspect()?;
        let stamp = files.stamp();
        // A damaged record may have named a cluster, so this process must not pass for a new one. It is
        // therefore treated as if it had set data aside before.
        let (record, is_known) = record.map_or((Record::default(), false), |record| (record, true));
        found.copies = found.copies.max(usize::from(!is_known));
        let identity = Identity {
            name: config.member.name.clone(),
            peer_urls: sorted(&config.cluster.advertise_peer),
            token: config.cluster.token.clone(),
            founders,
            cluster_id_of,
        };
        let missing =
            || format!("there is a database, but no write-ahead log in {}", files.wal_dir.display());
        let fault = found.has_data.then(|| record.fault.clone().unwrap_or_else(missing));
        let joiner = Mutex::new(Joiner::new(identity.clone(), record, found, fresh_id()));
        let callers = Mutex::default();
        let log = Mutex::default();
        let room =
            PendingMember { files, stamp, fault, identity, joiner, callers, log, metrics: metrics.clone() };
        if let Some(error) = &room.fault {
            if !room.files.can_set_aside() {
                return Err(room.refusal("member/snap is a link or a mount point, and cannot be set aside"));
            }
            tracing::error!(error, "the data is unusable; autopilot tries to replace this member");
        }
        if is_known {
            room.files.save(&room.record())?;
        }
        Ok(Some(Arc::new(room)))
    }

    /// Answers a request for `path` on a peer listener.
    pub fn answer_peer(&self, path: &str, headers: &HeaderMap) -> Text {
        if path == PATH {
            return Text::json(serde_json::to_string(&self.joiner.lock().report()).unwrap_or_default());
        }
        // A member at these URLs has tried to reach this one by raft.
        if let Some(urls) = headers.get("x-peerurls").and_then(|urls| urls.to_str().ok()) {
            self.callers.lock().add(urls);
        }
        // Omits the reason, which changes: the dialing peer logs every new error text.
        Text::error(StatusCode::SERVICE_UNAVAILABLE, "autopilot waits")
    }

    /// Why this process is not ready.
    pub fn reason(&self) -> String {
        format!("autopilot waits: {}", self.log.lock().reason)
    }

    /// Polls the other processes until this member can open its data directory, or until that directory
    /// changes.
    pub async fn wait(&self, config: &Config, client: &PeerClient) -> Result<Outcome, FatalError> {
        let _waiting = DropGuard::new(&self.metrics.waiting, |waiting| waiting.set(0));
        let began = Instant::now();
        let mut peer_finder = PeerFinder::new(self.identity.clone());
        loop {
            let seeds = seeds(config).await;
            let contacts = Contacts { seeds, dialers: self.callers.lock().urls().into_iter().collect() };
            let record = self.record();
            let urls = peer_finder.urls(&contacts, &record);
            let (answers, failures) = survey(client, &urls).await;
            // Checked right before acting: a step would overwrite the record on a newly mounted volume.
            if self.files.stamp() != self.stamp {
                tracing::info!("the data dir has changed while autopilot waited; reading it again");
                return Ok(Outcome::DirectoryChanged);
            }
            let findings = peer_finder.sift(&contacts, &record, answers);
            let has_peers = !urls.is_empty() || !config.cluster.discovery.srv.is_empty();
            let step = self.joiner.lock().decide(began.elapsed(), &findings, has_peers, fresh_id());
            let wait = match step {
                Step::Wait(wait) => wait,
                Step::Apply { url, wait } => {
                    let record = self.record();
                    self.files.save(&record)?;
                    call(client, &url, ClusterId::new(record.cluster_id), &self.identity.peer_urls).await;
                    wait
                }
                Step::Start => return self.start(config, client).await.map(|()| Outcome::Open),
                Step::Retry => return Ok(Outcome::Open),
                Step::Stop(refusal) => return Err(self.refusal(&refusal.to_string())),
            };
            self.log.lock().set(describe(&wait, &findings.strangers, &failures), &self.metrics);
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn start(&self, config: &Config, client: &PeerClient) -> Result<(), FatalError> {
        let record = self.record();
        let members = record.seat.iter().flat_map(|seat| seat.members.iter().cloned().map(member));
        let members: Vec<_> = members.collect();
        let own = members.iter().find(|member| member.id.get() == record.id).cloned().unwrap_or_default();
        if own.name.is_empty() {
            check_versions(client, &members, own.id, config.raft.request_timeout()).await?;
        }
        if let Some(seat) = record.seat.as_ref().filter(|seat| seat.is_initial_member)
            && let Some(evidence) = earlier_data::find(config).await
        {
            // If the others run the cluster already, this member is only late.
            let others = members.iter().filter(|member| member.id != own.id);
            let urls: Vec<String> = others.flat_map(|member| member.peer_urls.clone()).collect();
            let lists = ask_for_lists(client, &urls, config.raft.request_timeout()).await;
            if !lists.iter().any(|list| list.cluster_id.get() == seat.cluster_id) {
                return Err(MembershipError::EmptyBesideData(evidence).into());
            }
        }
        if self.fault.is_some() {
            let reason = format!(
                "the old id is removed, and its data is now in {}",
                self.files.set_aside()?.display()
            );
            record_action(&self.metrics, "set_aside", own.id, &reason);
        }
        if own.name.is_empty() {
            inherit_origin(config, client, &members, own.id).await?;
        }
        self.files.save(&record)?;
        match record.seat.is_some_and(|seat| seat.is_initial_member) {
            true => record_action(
                &self.metrics,
                "found",
                own.id,
                "this member is an initial member of a new cluster",
            ),
            false => record_action(&self.metrics, "join", own.id, "the cluster lists this member"),
        }
        Ok(())
    }

    fn record(&self) -> Record {
        self.joiner.lock().record.clone()
    }

    fn refusal(&self, reason: &str) -> FatalError {
        AutopilotError::NotReplaced {
            fault: self.fault.clone().unwrap_or_default(),
            reason: reason.to_owned(),
        }
        .into()
    }
}

fn cluster_id_of(member_ids: &[u64]) -> u64 {
    let member_ids: Vec<MemberId> = member_ids.iter().copied().map(MemberId::new).collect();
    oxetcd_datadir::cluster_id(&member_ids).get()
}

fn fresh_id() -> u64 {
    rand::random_range(1..u64::MAX)
}

/// Formats `wait`. Appends the ignored answers and the failed requests if they may be its cause.
fn describe(wait: &Wait, strangers: &[Stranger], failures: &[String]) -> String {
    let mut text = wait.to_string();
    if matches!(wait, Wait::Bootstrap | Wait::Applied | Wait::Held(_)) {
        return text;
    }
    let strangers: Vec<String> = strangers.iter().map(ToString::to_string).collect();
    for (heading, items) in [("Ignored:", &strangers[..]), ("No answer from", failures)] {
        if !items.is_empty() {
            text = format!("{text}. {heading} {}", items.join("; "));
        }
    }
    text
}
