//! The host of the [agreement on a restored cluster's revision](oxetcd_gate::restore): it stores this member's vote,
//! and exchanges votes with the peers.

use super::lists::{has_served, parse_list};
use crate::{
    DataLoss, FatalError, MembershipError,
    bootstrap::{
        Booted,
        restore_vote::{Restore, Stored},
    },
    peer::{PeerClient, PeerRequest, routes::RESTORE},
};
use futures::{StreamExt, stream::FuturesUnordered};
use http::{HeaderName, HeaderValue, StatusCode};
use oxetcd_datadir::Marker;
use oxetcd_gate::{
    boot::is_fresh,
    restore::{Answers, Ballot, Decision, Proposer, Request, Vote},
};
use oxetcd_machine::{ClusterId, Member, MemberId, bump};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    io,
    ops::Range,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant, SystemTime},
};
use tokio::time::{sleep, timeout};

/// The pause between two ballots. It is random, so that members do not keep interrupting each other.
const PAUSE_MS: Range<u64> = 50..300;
/// How long a member that has met an outsider waits for the silent members, with which it could bump the revision.
const OUTSIDER_PATIENCE: Duration = Duration::from_secs(3);
/// How long the announcement of the decision may take. A member that misses it asks again.
const ANNOUNCEMENT_TIMEOUT: Duration = Duration::from_millis(300);
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// The body of a request to [`RESTORE`]. The response is a [`Vote`].
#[derive(Serialize, Deserialize)]
struct Message {
    restore: Restore,
    request: Request,
}

/// A peer's answer.
enum Answer {
    Vote(Vote),
    Outsider,
    Silence,
}

/// A restored member's part in the agreement. Its peer listeners must serve [`RestoreAgreement::answer`].
pub struct RestoreAgreement {
    path: PathBuf,
    restore: Restore,
    vote: Mutex<Vote>,
    member_id: MemberId,
    members: Vec<Member>,
    /// For each restored user, whether it has the root role. `None` if authentication is disabled.
    users: Option<BTreeMap<String, bool>>,
}

impl RestoreAgreement {
    /// The agreement of the member in `snap_dir`; `None` if it takes no part in one.
    pub(crate) fn load(snap_dir: &Path, booted: &Booted) -> Option<Arc<Self>> {
        let Stored { restore, vote } = Stored::load(snap_dir, booted)?;
        let auth = booted.machine.auth();
        let with_role = |name: String| {
            let is_root = auth.has_role(&name, "root");
            (name, is_root)
        };
        let agreement = RestoreAgreement {
            path: Marker::Restored.path(snap_dir),
            restore,
            vote: Mutex::new(vote),
            member_id: booted.member_id,
            members: booted.machine.members().list(),
            users: auth.is_enabled().then(|| auth.users().into_iter().map(with_role).collect()),
        };
        let takes_part = vote.chosen.is_some() || agreement.is_pending(booted);
        (restore.cluster_id == booted.cluster_id && takes_part).then(|| Arc::new(agreement))
    }

    /// Whether the member has yet to learn the decision, or to act on it. It is too late for that once etcd or an
    /// earlier release has run raft on these data. A volatile engine could not keep another revision.
    pub(crate) fn is_pending(&self, booted: &Booted) -> bool {
        let is_as_restored = booted.snapshots.index == self.restore.index && is_fresh(booted.node.term());
        let is_kept = self.vote.lock().chosen == Some(Decision::Keep);
        // A forced start has removed the others, and has bumped the revision itself.
        let is_alone = booted.is_forced || self.members.len() < 2;
        is_as_restored && !is_kept && !is_alone && !booted.home.is_volatile()
    }

    /// The id of the restored cluster.
    pub fn cluster_id(&self) -> ClusterId {
        self.restore.cluster_id
    }

    /// This member's id.
    pub fn member_id(&self) -> MemberId {
        self.member_id
    }

    /// The restored members, this one included.
    pub fn members(&self) -> &[Member] {
        &self.members
    }

    /// As [`Users::is_restricted`](crate::Users::is_restricted), in the restored data.
    pub fn is_restricted(&self, name: &str) -> bool {
        self.users.as_ref().is_some_and(|users| users.get(name) == Some(&false))
    }

    /// As [`Users::is_unrestricted`](crate::Users::is_unrestricted), in the restored data.
    pub fn is_unrestricted(&self, name: &str) -> bool {
        self.users.as_ref().is_none_or(|users| users.get(name) == Some(&true))
    }

    pub(crate) fn restore(&self) -> Restore {
        self.restore
    }

    /// Answers the body of a peer's request to [`RESTORE`] with JSON; `None` if it concerns another restore.
    ///
    /// # Errors
    /// When the vote cannot be stored.
    pub async fn answer(self: &Arc<Self>, body: &[u8]) -> Result<Option<String>, FatalError> {
        match serde_json::from_slice::<Message>(body) {
            Ok(Message { restore, request }) if restore == self.restore => {
                Ok(serde_json::to_string(&self.vote_on(request).await?).ok())
            }
            _ => Ok(None),
        }
    }

    /// Handles `request`, and returns the vote once it is durable.
    async fn vote_on(self: &Arc<Self>, request: Request) -> Result<Vote, FatalError> {
        let this = self.clone();
        let store = move || -> io::Result<Vote> {
            let mut vote = this.vote.lock();
            let next = vote.after(request);
            if next != *vote {
                let stored = serde_json::to_vec(&Stored { restore: this.restore, vote: next })?;
                oxetcd_fs::replace(&this.path, &stored, 0o600)?;
                *vote = next;
            }
            Ok(next)
        };
        let stored = tokio::task::spawn_blocking(store).await?;
        stored.map_err(|source| crate::DataError::Vote { path: self.path.clone(), source }.into())
    }
}

/// A restored member as a proposer.
pub(crate) struct Proposing<'a> {
    pub(crate) agreement: &'a Arc<RestoreAgreement>,
    pub(crate) client: &'a PeerClient,
    pub(crate) request_timeout: Duration,
}

impl Proposing<'_> {
    /// Proposes until a decision is chosen, which needs a majority of the members.
    ///
    /// # Errors
    /// When the vote cannot be stored, or the member was restored beside its running cluster.
    pub(crate) async fn decide(&self) -> Result<Decision, FatalError> {
        let mut warned_at = Instant::now();
        let mut met_outsider_at = None;
        tracing::info!("waiting for a majority of the restored members, to agree on the revision");
        loop {
            let vote = *self.agreement.vote.lock();
            if let Some(decision) = vote.chosen {
                return Ok(decision);
            }
            // The member's own promise is stored before anybody sees the ballot, so no round is used twice.
            let mut next = Some(Request::Prepare(Ballot {
                round: vote.promised.round + 1,
                member: self.agreement.member_id.get(),
            }));
            while let Some(request) = next {
                if let Request::Chosen(decision) = request {
                    self.agreement.vote_on(request).await?;
                    let asked = self.peers().map(|peer| self.ask(peer, request));
                    let _ = timeout(ANNOUNCEMENT_TIMEOUT, futures::future::join_all(asked)).await;
                    return Ok(decision);
                }
                next = self.send(request, &mut met_outsider_at).await?;
            }
            if warned_at.elapsed() >= WARNING_INTERVAL {
                warned_at = Instant::now();
                tracing::warn!(
                    "still waiting for a majority of the restored members; restore and start the others"
                );
            }
            sleep(Duration::from_millis(rand::random_range(PAUSE_MS))).await;
        }
    }

    /// Sends `request` to all members, and returns the next request as soon as their answers allow one.
    async fn send(
        &self,
        request: Request,
        met_outsider_at: &mut Option<Instant>,
    ) -> Result<Option<Request>, FatalError> {
        let own = self.agreement.vote_on(request).await?;
        let mut answers = Answers { votes: vec![own], outsiders: 0 };
        let mut asked: FuturesUnordered<_> = self.peers().map(|peer| self.ask(peer, request)).collect();
        let members = self.agreement.members.len();
        while let Some(answer) = asked.next().await {
            match answer? {
                Answer::Vote(vote) => answers.votes.push(vote),
                Answer::Outsider => {
                    answers.outsiders += 1;
                    met_outsider_at.get_or_insert_with(Instant::now);
                }
                Answer::Silence => {}
            }
            let is_bump_impossible = members - answers.outsiders <= members / 2;
            let may_keep =
                is_bump_impossible || met_outsider_at.is_some_and(|at| at.elapsed() >= OUTSIDER_PATIENCE);
            let newest = self.agreement.restore.provisional - bump::MARGIN;
            let revision = bump::safe_revision(newest, bump::clock(SystemTime::now()));
            if let Some(next) = (Proposer { members, revision, may_keep }).next(request, &answers) {
                return Ok(Some(next));
            }
            // The next ballot must be later than any that has interrupted this one.
            let latest = answers.votes.iter().map(|vote| vote.promised).max().unwrap_or_default();
            if latest > own.promised {
                self.agreement.vote_on(Request::Prepare(latest)).await?;
                break;
            }
        }
        Ok(None)
    }

    fn peers(&self) -> impl Iterator<Item = &Member> {
        self.agreement.members.iter().filter(|member| member.id != self.agreement.member_id)
    }

    /// Names this member as the sender of `request`, by which a peer can tell its certificate from a client's.
    fn own(&self, request: PeerRequest) -> PeerRequest {
        let id = HeaderValue::try_from(format!("{:x}", self.agreement.member_id));
        let id = id.expect("hexadecimal digits are valid in a header");
        request.with_header(HeaderName::from_static("x-server-from"), id).within(self.request_timeout)
    }

    async fn ask(&self, peer: &Member, request: Request) -> Result<Answer, FatalError> {
        let restore = self.agreement.restore;
        let id = self.agreement.member_id;
        let body = serde_json::to_vec(&Message { restore, request }).unwrap_or_default();
        let question = self.own(PeerRequest::post(RESTORE, "application/json", body));
        let Ok(reply) =
            self.client.ask_any(&peer.peer_urls, &question.within_cluster(restore.cluster_id)).await
        else {
            return Ok(Answer::Silence);
        };
        let vote = match reply.status {
            StatusCode::OK => match serde_json::from_slice::<Vote>(&reply.body) {
                Ok(vote) if vote.chosen.is_none() => return Ok(Answer::Vote(vote)),
                Ok(vote) => Some(vote),
                Err(_) => return Ok(Answer::Silence),
            },
            // The peer was restored from another backup.
            StatusCode::CONFLICT => return Ok(Answer::Outsider),
            StatusCode::NOT_FOUND => None,
            _ => return Ok(Answer::Silence),
        };
        // The peer may be a forgotten member of the cluster from before this restore, and its decision may be that
        // of an earlier restore of the same backup. Its member list shows that.
        let question = self.own(PeerRequest::get("/members"));
        let Ok(reply) = self.client.ask_any(&peer.peer_urls, &question).await else {
            return Ok(Answer::Silence);
        };
        match parse_list(&reply) {
            Ok(list) if list.cluster_id != restore.cluster_id => Ok(Answer::Silence),
            Ok(list) if has_served(id, [&list]) => {
                Err(MembershipError::DataLoss { id, kind: DataLoss::Restored }.into())
            }
            Ok(_) => Ok(vote.map_or(Answer::Outsider, Answer::Vote)),
            // A peer that has no list yet has not joined raft.
            Err(_) if reply.status == StatusCode::SERVICE_UNAVAILABLE => {
                Ok(vote.map_or(Answer::Silence, Answer::Vote))
            }
            Err(_) => Ok(Answer::Silence),
        }
    }
}
