//! The peers' member lists, and what they say about a given member.
//!
//! All peers are queried at once. A list may be stale: a lagging peer still names a removed member, or lacks
//! a new one. So a member takes an id only when no list says that a member has already served under it.

use crate::{
    DataLoss, MembershipError,
    peer::{PeerClient, PeerRequest, PeerRequestError, PeerResponse, mention_proxy},
};
use futures::{StreamExt, stream::FuturesUnordered};
use http::StatusCode;
use oxetcd_api::internal::limits;
use oxetcd_config::{Url, UrlMismatch, compare_peer_urls};
use oxetcd_machine::{ClusterId, Member, MemberId};
use std::{collections::BTreeSet, time::Duration};
use tokio::time::{Instant, timeout_at};

/// How long to wait for the other peers after the first response.
pub(super) const GRACE: Duration = Duration::from_millis(300);

/// One peer's view of its cluster.
#[derive(Clone, Debug)]
pub struct PeerList {
    /// The id of its cluster.
    pub cluster_id: ClusterId,
    /// The members that it lists.
    pub members: Vec<Member>,
}

/// A member in `--initial-cluster`: its name and peer URLs.
pub(super) type Described = (String, Vec<String>);

/// Fetches the member list from each of `urls`. Invalid and late responses are skipped.
pub async fn ask_for_lists(client: &PeerClient, urls: &[String], limit: Duration) -> Vec<PeerList> {
    let question = PeerRequest::get("/members").within(limit).at_most(limits::MEMBER_LIST_BYTES);
    let asked: FuturesUnordered<_> = urls.iter().map(|url| ask(client, url, &question)).collect();
    let mut answers = asked.filter_map(std::future::ready);
    let mut lists = Vec::from_iter(answers.next().await);
    let deadline = Instant::now() + GRACE;
    while let Ok(Some(list)) = timeout_at(deadline, answers.next()).await {
        lists.push(list);
    }
    lists
}

async fn ask(client: &PeerClient, url: &str, question: &PeerRequest) -> Option<PeerList> {
    let list = match client.resolve_and_ask(url, question).await {
        Ok(reply) => parse_list(&reply),
        Err(error) => Err(ListError::Request(error)),
    };
    let warn = |error: &ListError| {
        let error = match error {
            ListError::Request(error) => error.to_string(),
            error => mention_proxy(url, error),
        };
        tracing::warn!(url, error, "failed to fetch a peer's member list");
    };
    list.inspect_err(warn).ok()
}

/// The lists of one cluster. A member id derives from peer URLs, so another cluster may use the same one.
pub(crate) fn of_cluster(lists: &[PeerList], cluster_id: ClusterId) -> impl Iterator<Item = &PeerList> {
    lists.iter().filter(move |list| list.cluster_id == cluster_id)
}

/// Whether one of the lists says that member `id` has served clients.
pub(super) fn has_served<'a>(id: MemberId, lists: impl IntoIterator<Item = &'a PeerList>) -> bool {
    let members = lists.into_iter().flat_map(|list| &list.members);
    members.into_iter().any(|member| member.id == id && !member.client_urls.is_empty())
}

/// The verdict of the member lists on a joining member.
pub(super) enum Verdict {
    /// The lists agree on the member's id. Holds the id and a list that contains it.
    Joins(MemberId, PeerList),
    /// The lists disagree because some peers lag. Holds the most frequent id.
    Unclear(MemberId, PeerList),
    /// The member cannot join, unless every peer lags.
    Refused(MembershipError),
}

/// Finds the member called `name` in the lists whose members are exactly `wanted`. May block on DNS.
pub(super) fn judge(name: &str, wanted: &[Described], lists: &[PeerList]) -> Verdict {
    let mut refusal = None;
    let mut unresolved = None;
    let mut found: Vec<(MemberId, &PeerList)> = Vec::new();
    for list in lists {
        match find(name, wanted, &list.members) {
            Ok(id) if has_served(id, of_cluster(lists, list.cluster_id)) => {
                refusal = Some(MembershipError::DataLoss { id, kind: DataLoss::Wiped })
            }
            Ok(id) => found.push((id, list)),
            // The join may still succeed once the name resolves, whatever a lagging peer's list says.
            Err(error @ MembershipError::UnresolvedMember { .. }) => unresolved = Some(error),
            Err(error) if refusal.is_none() => refusal = Some(error),
            Err(_) => {}
        }
    }
    let votes = |id: MemberId| found.iter().filter(|(other, _)| *other == id).count();
    match found.iter().max_by_key(|(id, _)| votes(*id)) {
        Some((id, list)) if votes(*id) == found.len() => Verdict::Joins(*id, (*list).clone()),
        Some((id, list)) => Verdict::Unclear(*id, (*list).clone()),
        None => Verdict::Refused(unresolved.or(refusal).unwrap_or(MembershipError::NoMemberList)),
    }
}

/// Logs both member lists and the remedy, which etcd's "error validating peerURLs" leaves out.
pub(super) fn log_mismatch(wanted: &[Described], list: &PeerList) {
    let configured = format_members(wanted.iter().map(|(name, urls)| (name, urls)));
    let actual = format_members(list.members.iter().map(|member| (&member.name, &member.peer_urls)));
    tracing::warn!(
        "initial-cluster" = configured,
        "member-list" = actual,
        "--initial-cluster must list exactly the cluster's members, including this one. Run `etcdctl member add` if \
         this member is not in the member list, and correct --initial-cluster (in the configuration file, if there is one)"
    );
}

/// Formats names and peer URLs as in `--initial-cluster`. A member that has never started has no name yet.
fn format_members<'a>(members: impl Iterator<Item = (&'a String, &'a Vec<String>)>) -> String {
    let mut pairs = Vec::new();
    for (name, urls) in members {
        let name = if name.is_empty() { "(unstarted)" } else { name.as_str() };
        pairs.extend(urls.iter().map(|url| format!("{name}={url}")));
    }
    pairs.join(",")
}

/// Why a peer's member list is unusable.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "each message explains its variant")]
pub enum ListError {
    #[error(transparent)]
    Request(PeerRequestError),
    #[error("{status}: {body}")]
    Status { status: StatusCode, body: String },
    #[error("the response has no cluster id")]
    NoClusterId,
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    #[error("the member list is empty")]
    Empty,
}

/// Reads a peer's answer to `GET /members`.
pub fn parse_list(reply: &PeerResponse) -> Result<PeerList, ListError> {
    if reply.status != StatusCode::OK {
        return Err(ListError::Status { status: reply.status, body: reply.text().to_string() });
    }
    let id = reply.headers.get("x-etcd-cluster-id").and_then(|id| id.to_str().ok());
    let id = id.and_then(ClusterId::from_hex).ok_or(ListError::NoClusterId)?;
    let members: Vec<Member> = serde_json::from_slice(&reply.body)?;
    if members.is_empty() { Err(ListError::Empty) } else { Ok(PeerList { cluster_id: id, members }) }
}

/// Matches the configured members with the cluster's by peer URLs. Returns the id of the one called `name`.
fn find(
    name: &str,
    expected: &[(String, Vec<String>)],
    members: &[Member],
) -> Result<MemberId, MembershipError> {
    if expected.len() != members.len() {
        return Err(MembershipError::MemberCount);
    }
    let mut found = None;
    for member in members {
        let matches = |urls: &[String], member: &Member| {
            BTreeSet::from_iter(urls) == BTreeSet::from_iter(&member.peer_urls)
        };
        // DNS is queried only for URLs that have no literal match.
        let unmatched = expected.iter().filter(|(_, urls)| !members.iter().any(|other| matches(urls, other)));
        let (expected, _) = match expected.iter().find(|(_, urls)| matches(urls, member)) {
            Some(literal) => literal,
            None => find_by_address(member, unmatched)?,
        };
        if expected == name {
            found = Some(member.id);
        }
    }
    found.ok_or_else(|| MembershipError::NotAMember { name: name.to_owned() })
}

/// Returns the candidate whose peer URLs resolve to the same addresses as those of `member`.
fn find_by_address<'a>(
    member: &Member,
    candidates: impl Iterator<Item = &'a Described>,
) -> Result<&'a Described, MembershipError> {
    let parse = |urls: &[String]| -> Vec<Url> {
        let distinct: BTreeSet<Url> = urls.iter().filter_map(|url| url.parse().ok()).collect();
        distinct.into_iter().collect()
    };
    let listed = parse(&member.peer_urls);
    let mut unresolved = None;
    for candidate in candidates {
        match compare_peer_urls(&listed, &parse(&candidate.1)) {
            Ok(()) => return Ok(candidate),
            Err(UrlMismatch::Unresolved { host }) => unresolved = Some(host),
            Err(_) => {}
        }
    }
    let id = member.id;
    let peer_urls = member.peer_urls.clone();
    Err(match unresolved {
        Some(host) => MembershipError::UnresolvedMember { id, peer_urls, host },
        None => MembershipError::UnmatchedMember { id, peer_urls },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(id: u64, url: &str) -> Member {
        Member { id: MemberId::new(id), peer_urls: vec![url.to_owned()], ..Member::default() }
    }

    #[test]
    fn a_member_finds_itself_by_its_urls() {
        let expected = [("a", "http://127.0.0.1:1"), ("b", "http://127.0.0.1:2")];
        let expected = expected.map(|(name, url)| (name.to_owned(), vec![url.to_owned()]));
        let members = [member(7, "http://127.0.0.1:2"), member(8, "http://127.0.0.1:1")];
        assert_eq!(find("b", &expected, &members).ok(), Some(MemberId::new(7)));
        assert!(
            find("b", &expected[..1], &members)
                .is_err_and(|error| error.to_string().contains("count is unequal"))
        );
        let others = [member(7, "http://127.0.0.1:2"), member(8, "http://127.0.0.1:3")];
        assert!(
            find("b", &expected, &others).is_err_and(|error| error.to_string().contains("no match found"))
        );
        assert!(find("c", &expected, &members).is_err());
    }

    fn lists(all: &[&[(u64, &str, bool)]]) -> Vec<PeerList> {
        let listed = |&(id, url, served): &(u64, &str, bool)| {
            let client_urls = served.then(|| "http://127.0.0.1:9".to_owned()).into_iter().collect();
            Member { client_urls, ..member(id, url) }
        };
        let list = |members: &&[(u64, &str, bool)]| PeerList {
            cluster_id: ClusterId::new(0xc),
            members: members.iter().map(listed).collect(),
        };
        all.iter().map(list).collect()
    }

    #[test]
    fn join_refuses_id_of_already_started_member() {
        let a = "http://127.0.0.1:1";
        let b = "http://127.0.0.1:2";
        let wanted = [("a", a), ("b", b)].map(|(name, url)| (name.to_owned(), vec![url.to_owned()]));
        let judged = |all: &[&[(u64, &str, bool)]]| match judge("b", &wanted, &lists(all)) {
            Verdict::Joins(id, _) => Ok(id.get()),
            Verdict::Unclear(id, _) => Err(format!("{} perhaps", id.get())),
            Verdict::Refused(why) => Err(why.to_string()),
        };
        let new = [(8, a, true), (7, b, false)];
        let old = [(8, a, true), (6, b, true)];
        let wiped = "has lost acknowledged";
        assert_eq!(judged(&[&new]), Ok(7));
        // Removed and added again: a lagging peer names the old one.
        assert_eq!(judged(&[&old, &new]), Ok(7));
        assert!(judged(&[&old]).is_err_and(|why| why.contains(wiped) && why.contains("member remove 6")));
        // A lagging peer does not know yet that it has served.
        assert!(judged(&[&new, &[(8, a, true), (7, b, true)]]).is_err_and(|why| why.contains(wiped)));
        // Added twice, and never started.
        let other = [(8, a, true), (5, b, false)];
        assert_eq!(judged(&[&other, &new, &new]), Err("7 perhaps".to_owned()));
        assert!(judged(&[&[(8, a, true)]]).is_err_and(|why| why.contains("count is unequal")));
    }

    #[test]
    fn peer_urls_match_only_on_same_host() {
        let url = |host: &str| vec![format!("http://{host}:2380")];
        let same_urls = |these: &[String], those: &[String]| {
            find("m", &[("m".to_owned(), these.to_vec())], &[member(1, &those[0])]).is_ok()
        };
        assert!(same_urls(&url("127.0.0.1"), &url("127.0.0.1")));
        assert!(!same_urls(&url("127.0.0.1"), &url("127.0.0.2")));
    }
}
